//! The files of TLS: read at the start, and again whenever they change. Files that make no sense change nothing.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use node_config::{ClientEncryption, TlsOptions};
use node_env::files::{Access, read_all};
use node_env::{Env, Files, Published, offload};
use node_tls::{ClientTls, Credentials, TlsError};

/// How often the files are looked at. By content: tools that renew them swap links, and keep times.
const PERIOD: Duration = Duration::from_secs(2);
const FILE_MAX: u64 = 4 << 20;

#[derive(PartialEq)]
struct Contents {
    certificate: Vec<u8>,
    key: Vec<u8>,
    authorities: Option<Vec<u8>>,
}

impl Contents {
    fn read(files: &dyn Files, options: &TlsOptions) -> Result<Self, String> {
        let read = |path: &Path| pem(files, path);
        Ok(Self {
            certificate: read(&options.certificate)?,
            key: read(&options.keyfile)?,
            authorities: options.truststore.as_deref().map(read).transpose()?,
        })
    }

    fn credentials<'c>(&'c self, options: &'c TlsOptions) -> Credentials<'c> {
        Credentials {
            certificate: &self.certificate,
            key: &self.key,
            authorities: self.authorities.as_deref(),
            protocols: &options.protocols.0,
            cipher_suites: &options.cipher_suites.0,
        }
    }
}

fn pem(files: &dyn Files, path: &Path) -> Result<Vec<u8>, String> {
    let bytes = files
        .open(path, Access::Read)
        .and_then(|file| read_all(&*file, FILE_MAX));
    let is_jks = path.extension().is_some_and(|end| end == "jks");
    let name = path.display();
    match bytes.as_deref() {
        // The sequence of DER. What comes first in it tells a certificate from a key, and both from PKCS #12.
        Ok([0x30, 0x82, _, _, 0x30, ..]) => Err(format!(
            "{name} is DER, but PEM is required; convert it with: openssl x509 -inform DER -in {name} -out certificate.pem"
        )),
        Ok(
            [0x30, 0x82, _, _, 2, 1, 0 | 1, ..]
            | [0x30, 0x81, _, 2, 1, 0 | 1, ..]
            | [0x30, ..0x80, 2, 1, 0 | 1, ..],
        ) => Err(format!(
            "{name} is DER, but PEM is required; convert it with: openssl pkey -inform DER -in {name} -out key.pem"
        )),
        // JKS, JCEKS, and PKCS #12.
        Ok([0xfe, 0xed, ..] | [0xce, 0xce, ..] | [0x30, 0x80..=0x84, ..]) => {
            Err(convert_store(path))
        }
        _ if is_jks => Err(convert_store(path)),
        _ => bytes.map_err(|error| error.to_string()),
    }
}

/// The new files are named after the store: keytool would merge a keystore and a truststore that share a target.
fn convert_store(path: &Path) -> String {
    let path = path.display();
    format!(
        "{path} is JKS or PKCS12, but PEM is required; convert it with: keytool -importkeystore \
         -srckeystore {path} -destkeystore {path}.p12 -deststoretype PKCS12 && openssl pkcs12 -in \
         {path}.p12 -nodes -out {path}.pem"
    )
}

/// What `make` makes of the files now, and a task that publishes it anew when they change.
pub(crate) fn watch<T, F>(
    env: &Env,
    options: &TlsOptions,
    make: F,
) -> Result<(Published<T>, impl Future<Output = ()> + use<T, F>), TlsError>
where
    F: Fn(Credentials<'_>) -> Result<T, TlsError>,
{
    let first = Contents::read(&*env.files, options)?;
    let published = Published::new(make(first.credentials(options))?);
    let (env, options, mut seen) = (env.clone(), Arc::new(options.clone()), Ok(first));
    Ok((published.clone(), async move {
        let certificate = options.certificate.display();
        // Files that were refused are tried again: a new certificate may become valid in a moment.
        let mut is_refused = false;
        loop {
            tokio::time::sleep(PERIOD).await;
            let (files, named) = (Arc::clone(&env.files), Arc::clone(&options));
            let is_new;
            (is_new, seen) = match offload(&env.spawn, "read certificates", move || {
                Contents::read(&*files, &named)
            })
            .await
            {
                Ok(now) if now != seen => (true, now),
                Ok(now) if is_refused => (false, now),
                Ok(_) | Err(_) => continue,
            };
            match seen
                .as_ref()
                .map_err(|why| why.as_str().into())
                .and_then(|contents| make(contents.credentials(&options)))
            {
                Ok(new) => {
                    is_refused = false;
                    published.publish(new);
                    tracing::info!(%certificate, "reloaded the TLS certificates; new connections use them");
                }
                Err(error) if is_new => {
                    is_refused = true;
                    tracing::warn!(%certificate, %error, "failed to reload the TLS certificates; keeping the previous ones")
                }
                Err(_) => {}
            }
        }
    }))
}

/// The TLS of a port for CQL or HTTP clients, if it has any, and the task that renews it.
pub(crate) fn watch_client_tls(
    env: &Env,
    encryption: &ClientEncryption,
) -> Result<Option<(Published<ClientTls>, impl Future<Output = ()> + use<>)>, TlsError> {
    let requires_certificate = encryption.require_client_auth;
    let watched = encryption.tls.as_ref().map(|tls| {
        watch(env, tls, move |credentials| {
            ClientTls::new(credentials, requires_certificate)
        })
    });
    watched.transpose()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use node_env::simulation::run;
    use node_env::spawn::SimSpawnOptions;
    use node_env::{SimMachine, SyncPoint};

    use super::*;

    const FILE: &str = "/tls/node.pem";

    fn write(env: &Env, bytes: &[u8]) {
        let (path, why) = (Path::new(FILE), SyncPoint("test"));
        env.files.create_dir_all(Path::new("/tls"), why).unwrap();
        drop(env.files.remove(path));
        let file = env.files.create(path, 0, why).unwrap();
        file.write_at(0, bytes).unwrap();
    }

    #[test]
    fn binary_files_are_refused_with_the_command_that_converts_them() {
        run(async {
            let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
            for (start, command) in [
                (&[0x30, 0x82, 1, 9, 0x30, 0x81][..], "openssl x509"),
                (&[0x30, 0x82, 4, 9, 2, 1, 0], "openssl pkey"),
                (&[0x30, 0x77, 2, 1, 1], "openssl pkey"),
                (&[0x30, 0x82, 9, 9, 2, 1, 3], "openssl pkcs12"),
                (&[0xfe, 0xed, 0xfe, 0xed], "keytool"),
            ] {
                write(&env, start);
                let why = pem(&*env.files, Path::new(FILE)).unwrap_err();
                assert!(why.contains(command), "{why}");
            }
        });
    }

    #[test]
    fn a_renewed_certificate_is_used_once_it_is_valid() {
        run(async {
            let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
            let options = TlsOptions {
                certificate: FILE.into(),
                keyfile: FILE.into(),
                truststore: None,
                protocols: Default::default(),
                cipher_suites: Default::default(),
                optional: false,
            };
            write(&env, b"old");
            let is_valid = Cell::new(true);
            let (published, renewal) = watch(&env, &options, |credentials| {
                let made = is_valid.get().then(|| credentials.certificate.to_vec());
                Ok(made.ok_or("not yet valid")?)
            })
            .unwrap();
            let mut renewal = std::pin::pin!(renewal);
            write(&env, b"new");
            for (valid, used) in [(false, b"old"), (true, b"new")] {
                is_valid.set(valid);
                let ended = tokio::time::timeout(PERIOD * 3, &mut renewal).await;
                assert!(ended.is_err());
                assert_eq!(*published.load(), used);
            }
        });
    }
}
