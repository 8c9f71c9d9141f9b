//! The files of TLS: read at the start, and again whenever they change. Files that make no sense change nothing.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use node_config::TlsOptions;
use node_env::files::{Access, read_all};
use node_env::{Env, Files, Published, offload};
use node_tls::{Credentials, TlsError};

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
    // JKS, JCEKS, and the sequence of PKCS #12.
    let is_store = matches!(
        bytes.as_deref(),
        Ok([0xfe, 0xed, ..] | [0xce, 0xce, ..] | [0x30, 0x80..=0x84, ..])
    );
    if is_store || path.extension().is_some_and(|end| end == "jks") {
        let path = path.display();
        return Err(format!(
            "{path} is JKS or PKCS12, and PEM is needed: keytool -importkeystore -srckeystore {path} -destkeystore store.p12 \
             -deststoretype PKCS12 && openssl pkcs12 -in store.p12 -nodes -out store.pem"
        ));
    }
    bytes.map_err(|error| error.to_string())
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
        loop {
            tokio::time::sleep(PERIOD).await;
            let (files, named) = (Arc::clone(&env.files), Arc::clone(&options));
            seen = match offload(&env.spawn, "read certificates", move || {
                Contents::read(&*files, &named)
            })
            .await
            {
                Ok(now) if now != seen => now,
                Ok(_) | Err(_) => continue,
            };
            match seen
                .as_ref()
                .map_err(|why| why.as_str().into())
                .and_then(|contents| make(contents.credentials(&options)))
            {
                Ok(new) => {
                    published.publish(new);
                    tracing::info!(%certificate, "the files of TLS have changed; new connections use them");
                }
                Err(error) => {
                    tracing::warn!(%certificate, %error, "the files of TLS have changed and cannot be used; the old ones stay")
                }
            }
        }
    }))
}
