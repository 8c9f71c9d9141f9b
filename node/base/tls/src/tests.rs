//! Kinds of certificates and keys, at the start and in handshakes. `testdata/make.sh` says what each file is.

mod files;
mod handshakes;

use crate::{ClientTls, Credentials, NodeTls};

/// The files of these names, one after the other.
fn read(names: &str, extension: &str) -> Vec<u8> {
    let read = |name| std::fs::read(format!("testdata/{name}.{extension}")).unwrap();
    names.split(' ').flat_map(read).collect()
}

/// The files of one end.
struct Files {
    certificate: Vec<u8>,
    key: Vec<u8>,
    truststore: Vec<u8>,
    protocols: Vec<String>,
}

impl Files {
    fn new(certificates: &str, key: &str, truststore: &str) -> Self {
        Self {
            certificate: read(certificates, "pem"),
            key: read(key, "key"),
            truststore: read(truststore, "pem"),
            protocols: Vec::new(),
        }
    }

    fn only(self, protocol: &str) -> Self {
        Self {
            protocols: vec![protocol.to_owned()],
            ..self
        }
    }

    fn credentials(&self) -> Credentials<'_> {
        Credentials {
            certificate: &self.certificate,
            key: &self.key,
            authorities: Some(&self.truststore),
            protocols: &self.protocols,
            cipher_suites: &[],
        }
    }

    fn for_clients(&self) -> Result<ClientTls, String> {
        ClientTls::new(self.credentials(), true).map_err(|error| error.to_string())
    }

    fn for_nodes(&self) -> Result<NodeTls, String> {
        NodeTls::new(self.credentials(), false).map_err(|error| error.to_string())
    }
}

#[track_caller]
fn assert_rejected<T>(result: Result<T, String>, cause: &str, case: &str) -> String {
    let Err(why) = result else {
        panic!("{case} is accepted")
    };
    assert!(why.contains(cause), "{case}: {why}");
    why
}
