//! Where the keys of an issuer come from: a file, a URL, or OpenID Connect Discovery.

use std::path::Path;
use std::sync::Arc;

use http::{HeaderValue, StatusCode, Uri};
use node_config::OidcIssuer;
use node_env::{Env, FairOffload};
use node_tls::HttpsTls;
use serde_json::Value;

use super::error::quoted;
use super::key_set::{KeySet, NO_USABLE_KEY};
use crate::small_file::read;

const DOCUMENT_BYTES_MAX: usize = 1 << 20;

/// What the files of an issuer's options hold. Each load reads them again, because they are renewed in place.
enum Local {
    Keys(KeySet),
    Client(Client),
}

struct Client {
    /// The URL is that of the keys, or else that of the discovery document.
    url: Uri,
    tls: HttpsTls,
    authorization: Option<HeaderValue>,
}

fn https_url(text: &str) -> Result<Uri, String> {
    let is_valid = |url: &Uri| {
        url.scheme_str() == Some("https")
            && url
                .authority()
                .is_some_and(|host| !host.as_str().contains('@'))
    };
    let url = text.parse().ok().filter(is_valid);
    url.ok_or_else(|| {
        format!(
            "{} is not a URL of the form https://HOST/PATH",
            quoted(text)
        )
    })
}

/// The URL of the keys, or else that of the discovery document.
pub(super) fn configured_url(options: &OidcIssuer) -> Result<Uri, String> {
    let base = options.issuer.trim_end_matches('/');
    let discovery = format!("{base}/.well-known/openid-configuration");
    https_url(options.jwks_uri.as_ref().unwrap_or(&discovery))
}

/// The URL of the keys in a discovery document.
pub(super) fn discovered_url(json: &[u8], issuer: &str) -> Result<Uri, String> {
    let document: Value = serde_json::from_slice(json)
        .map_err(|error| format!("the discovery document is not JSON: {error}"))?;
    let field = |name: &str| {
        let value = document.get(name).and_then(Value::as_str);
        value.ok_or_else(|| format!("the discovery document has no `{name}`; set `jwks_uri`"))
    };
    match field("issuer")? {
        same if same == issuer => https_url(field("jwks_uri")?),
        other => Err(format!(
            "the discovery document is that of {}; `issuer` must be exactly the same",
            quoted(other)
        )),
    }
}

impl Local {
    fn read(options: &OidcIssuer) -> Result<Self, String> {
        if let Some(path) = &options.jwks_file {
            let keys = KeySet::parse(&read(path)?).map(Self::Keys);
            return keys.map_err(|why| format!("{}: {why}", path.display()));
        }
        let bearer = |path: &Path| {
            HeaderValue::from_bytes(&[b"Bearer ", read(path)?.trim_ascii()].concat())
                .map_err(|_| format!("{} must have a token on one line", path.display()))
        };
        Ok(Self::Client(Client {
            url: configured_url(options)?,
            tls: crate::trust::load(options.truststore.as_deref())?,
            authorization: options
                .bearer_token_file
                .as_deref()
                .map(bearer)
                .transpose()?,
        }))
    }
}

impl Client {
    async fn get(&self, url: &Uri) -> Result<Vec<u8>, String> {
        let response = node_repository::https_get(
            url,
            &self.tls,
            self.authorization.clone(),
            DOCUMENT_BYTES_MAX,
        )
        .await
        .map_err(|error| format!("GET {url}: {error}; check the URL and `truststore`"))?;
        let remedy = match response.status() {
            StatusCode::OK => return Ok(response.into_body().into()),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => "check `bearer_token_file`",
            status if status.is_redirection() => "redirects are not followed, so set `jwks_uri`",
            _ => "check the URL and the issuer",
        };
        Err(format!("GET {url}: status {}; {remedy}", response.status()))
    }
}

#[derive(Debug)]
pub(super) struct Source {
    options: Arc<OidcIssuer>,
    /// A file system that hangs blocks one thread of the pool, however often a load is tried.
    reader: FairOffload,
}

impl Source {
    /// Fails on the mistakes that show without a request.
    pub(super) fn new(options: &OidcIssuer, env: &Env) -> Result<Self, String> {
        if matches!(Local::read(options)?, Local::Keys(keys) if keys.is_empty()) {
            return Err(NO_USABLE_KEY.to_owned());
        }
        Ok(Self {
            options: Arc::new(options.clone()),

            reader: FairOffload::serial("oidc files", &env.spawn),
        })
    }

    pub(super) async fn load(&self) -> Result<KeySet, String> {
        let options = Arc::clone(&self.options);
        let local = self.reader.run(move || Local::read(&options)).await;
        let client = match local.map_err(|error| error.to_string())?? {
            Local::Keys(keys) => return Ok(keys),
            Local::Client(client) => client,
        };
        let mut document = client.get(&client.url).await?;
        if self.options.jwks_uri.is_none() {
            assert!(
                client.authorization.is_none(),
                "only a configured URL gets the node's token"
            );
            let url = discovered_url(&document, &self.options.issuer)?;
            document = client.get(&url).await?;
        }
        KeySet::parse(&document)
    }
}
