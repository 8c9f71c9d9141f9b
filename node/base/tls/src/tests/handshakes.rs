//! Who gets through, as a client and as a node at either end, in both versions of TLS.

use std::io;
use std::sync::Arc;

use node_env::simulation::run;
use node_env::spawn::SimSpawnOptions;
use node_env::{FairOffload, SimMachine};
use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{Files, assert_rejected, read};
use crate::algorithms::signing_key;
use crate::identity::Identity;
use crate::verifier::Verifier;
use crate::{CertificateNames, HttpsTls, NodeTls, pem};

const VERSIONS: [&str; 2] = ["TLSv1.2", "TLSv1.3"];
const ADDRESS: [u8; 4] = [127, 0, 0, 1];

/// Runs both ends of a connection, and returns the result of the first.
fn connect<T>(
    tested: impl AsyncFnOnce(DuplexStream, &FairOffload) -> io::Result<T>,
    peer: impl AsyncFnOnce(DuplexStream, &FairOffload),
) -> Result<T, String> {
    run(async {
        let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
        let (lane, (near, far)) = (FairOffload::new("handshake", &env.spawn), duplex(1 << 16));
        let (result, ()) = tokio::join!(tested(near, &lane), peer(far, &lane));
        result.map_err(|error| error.to_string())
    })
}

/// Shows its certificates unchecked, even without their key.
struct Peer(TlsConnector, TlsAcceptor);

impl Peer {
    fn new(certificates: &str, key: &str) -> Self {
        let files = Files::new(certificates, key, "ca");
        let credentials = files.credentials();
        let provider = credentials.provider();
        let key = signing_key(&provider, &pem::private_key(&files.key).unwrap()).unwrap();
        let chain = pem::certificates("certificate", &files.certificate).unwrap();
        let identity = Identity(Arc::new(CertifiedKey::new(chain, key)));
        let verifier = Verifier {
            truststore: credentials.truststore().unwrap(),
            requires_certificate: false,
            checks_address: false,
        };
        let client = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(identity.resolver());
        let acceptor = credentials.acceptor(&identity, None).unwrap();
        Self(Arc::new(client).into(), acceptor)
    }

    async fn dial(&self, socket: DuplexStream) {
        let name = std::net::IpAddr::from(ADDRESS).into();
        if let Ok(mut stream) = self.0.connect(name, socket).await {
            drop(stream.read_u8().await);
        }
    }

    fn as_client_of(&self, node: &Files) -> Result<CertificateNames, String> {
        let node = node.for_clients().unwrap();
        connect(
            async |socket, lane| {
                let (_, session) = node.accept(socket, ADDRESS.into(), lane).await?;
                Ok(session.names.unwrap())
            },
            async |socket, _| self.dial(socket).await,
        )
    }

    fn dialing(&self, node: &NodeTls) -> Result<(), String> {
        connect(
            async |socket, lane| node.handshake(None, socket, lane).await.map(drop),
            async |socket, _| self.dial(socket).await,
        )
    }

    fn dialed_by(&self, node: &NodeTls, address: [u8; 4]) -> Result<(), String> {
        connect(
            async |socket, lane| {
                let stream = node.handshake(Some(address.into()), socket, lane).await;
                stream.map(drop)
            },
            async |socket, _| drop(self.1.accept(socket).await),
        )
    }
}

#[track_caller]
fn assert_rejected_everywhere(certificates: &str, key: &str, truststore: &str, cause: &str) {
    let peer = Peer::new(certificates, key);
    for version in VERSIONS {
        let files = Files::new("plain", "p256", truststore).only(version);
        let node = files.for_nodes().unwrap();
        assert_rejected(peer.as_client_of(&files), cause, certificates);
        assert_rejected(peer.dialing(&node), cause, certificates);
        assert_rejected(peer.dialed_by(&node, ADDRESS), cause, certificates);
    }
}

#[test]
fn certificates_that_work_with_cassandra_work_for_clients_and_nodes() {
    for (certificates, key, truststore) in [
        ("plain", "p256", "ca"),
        ("v1", "p256", "ca"),
        ("v1-rsa", "rsa", "ca"),
        ("v1-of-v1-root v1-root", "p256", "v1-root"),
        ("v1-of-intermediate last-ca", "p256", "ca"),
        ("v1-root", "rsa", "v1-root"),
        ("self", "p256", "ca self"),
        ("self-ca-false", "p256", "self-ca-false"),
        ("self-sha1", "rsa", "self-sha1"),
        ("plain", "p256", "plain"),
        ("ca-true", "p256", "ca"),
        ("private-extension", "p256", "ca"),
        ("p384", "p384", "ca"),
        ("p521", "p521", "ca"),
        ("ed25519", "ed25519", "ca"),
        ("pss", "p256", "v1-root"),
    ] {
        let name = certificates.split(' ').next().unwrap();
        let peer = Peer::new(certificates, key);
        for version in VERSIONS {
            let node = Files::new("plain", "p256", truststore).only(version);
            let names = peer.as_client_of(&node).expect(name);
            assert_eq!(names.common_name.as_deref(), Some(name));

            let files = Files::new(certificates, key, truststore).only(version);
            let (node, port) = (files.for_nodes().expect(name), files.for_clients());
            assert_eq!(port.err(), None);
            let answered = connect(
                async |socket, lane| node.handshake(None, socket, lane).await.map(drop),
                async |socket, lane| {
                    let stream = node.handshake(Some(ADDRESS.into()), socket, lane).await;
                    drop(stream.expect(name).read_u8().await);
                },
            );
            assert_eq!(answered, Ok(()), "{name} with {version}");
        }
    }
}

#[test]
fn authorities_sign_with_any_curve_and_hash() {
    let node = Files::new("plain", "p256", "ca p384-ca p521-ca");
    let node = node.for_nodes().unwrap();
    for name in [
        "of-p384-sha512",
        "of-p521-sha256",
        "of-p521-sha384",
        "of-p521-sha512",
    ] {
        assert_eq!(Peer::new(name, "p256").dialing(&node), Ok(()), "{name}");
    }
}

#[test]
fn a_self_signed_client_has_its_identities() {
    let node = Files::new("plain", "p256", "self");
    let names = Peer::new("self", "p256").as_client_of(&node).unwrap();
    assert_eq!(names.identities, ["spiffe://example.com/shop"]);
}

#[test]
fn invalid_chains_are_refused_with_their_cause() {
    for (certificates, key, cause) in [
        ("v1-expired", "p256", "has expired"),
        ("v1-future", "p256", "not valid before"),
        ("self", "p256", "neither in the truststore"),
        ("self self", "p256", "neither in the truststore"),
        (
            "of-p521-sha512 p521-ca",
            "p256",
            "neither in the truststore",
        ),
        ("v1-of-intermediate", "p256", "neither in the truststore"),
        ("v1-of-twin", "p256", "bad signature"),
        ("of-weak-ca", "p256", "bad signature"),
        ("of-v1 v1", "other", "not a CA"),
        ("of-plain plain", "other", "not a CA"),
        ("v1-too-deep beyond-last-ca last-ca", "p256", "pathlen"),
        ("forbidden-name", "p256", "nameConstraints"),
        ("v1-sha1", "p256", "SHA-1"),
        ("rsa1024", "rsa", "RSA key of 1024 bits"),
    ] {
        assert_rejected_everywhere(certificates, key, "ca constrained-ca weak-ca", cause);
    }
}

#[test]
fn a_certificate_in_the_truststore_must_be_valid_too() {
    for (name, key, cause) in [
        ("self-expired", "p256", "has expired"),
        ("self-future", "p256", "not valid before"),
        ("self-mail", "p256", "extendedKeyUsage"),
        ("self-critical", "p256", "critical extension"),
        ("twin-ca", "other", "lacks digitalSignature"),
    ] {
        assert_rejected_everywhere(name, key, name, cause);
    }
}

#[test]
fn a_certificate_in_the_truststore_signs_others_only_if_it_is_an_authority() {
    for issuer in ["v1", "plain", "self-ca-false", "no-constraints"] {
        let name = format!("of-{issuer}");
        assert_rejected_everywhere(&name, "other", issuer, "neither in the truststore");
    }
}

#[test]
fn a_certificate_is_nothing_without_its_key() {
    for (name, key) in [("v1", "other"), ("self", "other"), ("ca-true", "other")] {
        assert_rejected_everywhere(name, key, "ca self", "bad signature");
    }
    let node = Files::new("plain", "p256", "ca").for_nodes().unwrap();
    let refused = Peer::new("p521", "other-p521").dialing(&node);
    assert_rejected(refused, "bad signature", "p521");
}

#[test]
fn a_certificate_counts_only_for_its_purpose() {
    let files = Files::new("plain", "p256", "ca");
    let node = files.for_nodes().unwrap();
    let [client, server] = ["client-only", "server-only"].map(|name| Peer::new(name, "p256"));
    assert!(client.as_client_of(&files).is_ok());
    assert_eq!(server.dialed_by(&node, ADDRESS), Ok(()));
    assert_rejected(server.as_client_of(&files), "lacks clientAuth", "a server");
    assert_rejected(
        client.dialed_by(&node, ADDRESS),
        "lacks serverAuth",
        "a client",
    );
}

#[test]
fn addresses_are_checked_in_all_kinds() {
    let files = Files::new("plain", "p256", "ca self");
    let strict = || NodeTls::new(files.credentials(), true).unwrap();
    for name in ["plain", "self", "ca-true"] {
        let peer = Peer::new(name, "p256");
        assert_eq!(peer.dialed_by(&strict(), ADDRESS), Ok(()));
        let elsewhere = peer.dialed_by(&strict(), [127, 0, 0, 2]);
        assert_rejected(elsewhere, "subjectAltName=IP:127.0.0.2", name);
    }
    let nameless = Peer::new("v1", "p256").dialed_by(&strict(), ADDRESS);
    assert_rejected(nameless, "does not name the address", "v1");
}

#[test]
fn an_https_server_may_have_a_certificate_of_the_bundle_as_its_own() {
    let dial = |certificate, key, bundle, host| {
        let (tls, peer) = (
            HttpsTls::new(&read(bundle, "pem")).unwrap(),
            Peer::new(certificate, key),
        );
        connect(
            async |socket, _| tls.connect(host, socket).await.map(drop),
            async |socket, _| drop(peer.1.accept(socket).await),
        )
    };
    for (certificate, bundle, host) in [
        ("plain", "ca", "127.0.0.1"),
        ("self", "ca self", "127.0.0.1"),
        // These have only a common name.
        ("self-ca-false", "self-ca-false", "self-ca-false"),
        ("v1", "v1", "v1"),
    ] {
        assert_eq!(dial(certificate, "p256", bundle, host), Ok(()));
    }
    for (certificate, key, bundle, host, cause) in [
        ("self", "p256", "self", "127.0.0.2", "not valid for"),
        ("v1", "p256", "v1", "127.0.0.1", "not valid for name"),
        (
            "v1-root",
            "rsa",
            "v1-root",
            "s3.example.com",
            "not valid for name",
        ),
        ("self", "p256", "self", "self", "not valid for name"),
        ("self", "other", "self", "127.0.0.1", "BadSignature"),
        ("self", "p256", "ca", "127.0.0.1", "certificate"),
        (
            "self-expired",
            "p256",
            "self-expired",
            "127.0.0.1",
            "xpired",
        ),
        ("plain", "p256", "self", "127.0.0.1", "UnknownIssuer"),
        ("plain", "p256", "ca", "127.0.0.2", "not valid for"),
    ] {
        assert_rejected(dial(certificate, key, bundle, host), cause, certificate);
    }
}
