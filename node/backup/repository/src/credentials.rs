//! S3 credentials, and the choice of their source. No service is asked unless a flag or an option allows it.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::Read as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use http::{HeaderValue, Uri};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};

use crate::error::Error;
use crate::location::is_url;

const FILE_BYTES_MAX: usize = 64 << 10;

const SECRETS: [&str; 4] = [
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN",
    "AWS_ACCESS_KEY_ID",
];

/// A shorter value is no real secret, and is a part of many words.
const SECRET_BYTES_MIN: usize = 8;

/// The agents of ECS and EKS.
const CONTAINER_AGENTS: [&str; 3] = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23"];

/// The AWS variables of a command or a node. `Debug` shows only their names.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Credentials {
    variables: BTreeMap<String, String>,
    uses_instance_credentials: bool,
    is_of_node: bool,
    /// The file from which they were read.
    file: Option<PathBuf>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.variables.keys()).finish()
    }
}

impl Credentials {
    /// The variables of this process.
    #[must_use]
    pub fn from_environment(uses_instance_credentials: bool) -> Self {
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .filter(|(name, _)| name.starts_with("AWS_") || name == "SSL_CERT_FILE");
        Self {
            variables: variables.collect(),
            uses_instance_credentials,
            is_of_node: false,
            file: None,
        }
    }

    /// Parses lines of `NAME=VALUE`, as in an environment file or the default profile of `~/.aws/credentials`.
    /// An error quotes nothing of the text.
    pub(crate) fn parse(text: &[u8], uses_instance_credentials: bool) -> Result<Self, String> {
        if text.len() > FILE_BYTES_MAX {
            return Err(format!("it is longer than {FILE_BYTES_MAX} bytes"));
        }
        let text = std::str::from_utf8(text).map_err(|_| "it is not text in UTF-8")?;
        let mut variables = BTreeMap::new();
        for (index, line) in text.trim_start_matches('\u{feff}').lines().enumerate() {
            let (line, number) = (line.trim(), index + 1);
            if line.is_empty() || line.starts_with('#') || line == "[default]" {
                continue;
            }
            let line = line.strip_prefix("export ").unwrap_or(line);
            let (name, value) = line.split_once('=').unwrap_or_default();
            let name = match name.trim().to_ascii_uppercase() {
                name if name == "REGION" => "AWS_REGION".to_owned(),
                name => name,
            };
            let is_word = name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            if !name.starts_with("AWS_") || !is_word {
                return Err(format!(
                    "line {number} is not of the form AWS_NAME=VALUE; only the profile [default] is supported"
                ));
            }
            let value = value.trim().trim_matches(['"', '\'']).to_owned();
            if variables.insert(name, value).is_some() {
                return Err(format!("line {number} repeats a variable"));
            }
        }
        Ok(Self {
            variables,
            uses_instance_credentials,
            is_of_node: false,
            file: None,
        })
    }

    /// Reads the file of a node. It blocks.
    pub(crate) fn read(path: &Path, uses_instance_credentials: bool) -> Result<Self, Error> {
        let mut text = Vec::new();
        let read = File::open(path)
            .and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut text));
        let parsed = read
            .map_err(|error| error.to_string())
            .and_then(|_| Self::parse(&text, uses_instance_credentials))
            .map_err(|why| Error::refused(format!("cannot use {}: {why}", path.display())))?;
        Ok(Self {
            file: Some(path.to_owned()),
            ..parsed.of_node()
        })
    }

    /// The file that has the keys, unless they come from the environment or a service.
    pub(crate) fn file_of_keys(&self) -> Option<&Path> {
        self.file
            .as_deref()
            .filter(|_| !self.uses_instance_credentials)
    }

    /// Makes errors name the options of a node instead of the flags of a command.
    pub(crate) fn of_node(self) -> Self {
        Self {
            is_of_node: true,
            ..self
        }
    }

    /// CI and compose files make an empty variable of an unset one.
    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        let value = self.variables.get(name).map(String::as_str);
        value.filter(|value| !value.trim().is_empty())
    }

    /// The S3 server that the variables name.
    pub(crate) fn endpoint(&self) -> Option<&str> {
        ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]
            .into_iter()
            .find_map(|name| self.variable(name))
    }

    /// As the library's `from_env`, without the variables that are empty.
    pub(crate) fn builder(&self) -> AmazonS3Builder {
        let names = self
            .variables
            .keys()
            .filter(|name| name.starts_with("AWS_"));
        let settings = names.filter_map(|name| {
            let key: Key = name.to_ascii_lowercase().parse().ok()?;
            Some((key, self.variable(name)?))
        });
        settings.fold(AmazonS3Builder::new(), |builder, (key, value)| {
            builder.with_config(key, value)
        })
    }

    /// Removes the credentials from a text, which a server may have written.
    pub(crate) fn redact(&self, text: String) -> String {
        let secrets = SECRETS.into_iter().filter_map(|name| self.variable(name));
        secrets
            .filter(|secret| secret.len() >= SECRET_BYTES_MIN)
            .fold(text, |text, secret| text.replace(secret, "***"))
    }
}

/// Any bytes as a file of credentials.
#[doc(hidden)]
pub fn fuzz_credentials(bytes: &[u8]) {
    if let Ok(credentials) = Credentials::parse(bytes, false) {
        drop(choose(credentials.builder(), &credentials));
    }
}

/// A container's credential service, with the `Authorization` header for it. The library takes that only from a file.
#[derive(Clone, Debug)]
pub(crate) struct ContainerService {
    pub(crate) uri: Uri,
    pub(crate) token: Option<HeaderValue>,
}

/// Returns the builder for exactly one source.
pub(crate) fn choose(
    builder: AmazonS3Builder,
    credentials: &Credentials,
) -> Result<(AmazonS3Builder, Option<ContainerService>), String> {
    let uses_instance_credentials = credentials.uses_instance_credentials;
    let (place, switch) = if credentials.is_of_node {
        (
            " in the node's environment or backup_credentials_file",
            "backup_instance_credentials",
        )
    } else {
        ("", "--instance-credentials")
    };
    let value = |key| builder.get_config_value(&key);
    let has = |key| value(key).is_some();
    // Without keys, the library would ask the metadata service of whatever network this is.
    if (has(Key::AccessKeyId) && has(Key::SecretAccessKey)) == uses_instance_credentials {
        return Err(format!(
            "S3 needs either AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY{place}, or {switch}"
        ));
    }
    let in_headers = [Key::AccessKeyId, Key::Token, Key::Region].map(value);
    if in_headers
        .iter()
        .flatten()
        .any(|text| !text.bytes().all(|byte| byte.is_ascii_graphic()))
    {
        return Err("AWS_ACCESS_KEY_ID, AWS_SESSION_TOKEN or AWS_REGION has a space, a line break or a character outside of ASCII".to_owned());
    }
    // The library takes the first of these that is complete, in this order.
    if !uses_instance_credentials
        || has(Key::WebIdentityTokenFile) && has(Key::RoleArn)
        || has(Key::ContainerCredentialsRelativeUri)
        || has(Key::ContainerCredentialsFullUri) && has(Key::ContainerAuthorizationTokenFile)
    {
        return Ok((builder, None));
    }
    if let Some(uri) = value(Key::ContainerCredentialsFullUri) {
        // With any file, the library asks that service, and renews the credentials in time.
        let builder = builder.with_config(Key::ContainerAuthorizationTokenFile, "/dev/null");
        return Ok((builder, Some(container_service(&uri, credentials)?)));
    }
    if has(Key::WebIdentityTokenFile) {
        return Err("AWS_WEB_IDENTITY_TOKEN_FILE is set without AWS_ROLE_ARN; set both, or neither to use the instance's role".to_owned());
    }
    if credentials
        .variable("AWS_EC2_METADATA_DISABLED")
        .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    {
        return Err(format!(
            "{switch} has no source: AWS_EC2_METADATA_DISABLED is true, and no variable names a container or web identity service"
        ));
    }
    let named = credentials.variable("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    let endpoint = value(Key::MetadataEndpoint).or_else(|| named.map(str::to_owned));
    let builder = match endpoint {
        Some(url) if !is_url(&url) => {
            return Err("the endpoint of the instance metadata must be a URL that begins with http:// or https://".to_owned());
        }
        Some(url) => builder.with_metadata_endpoint(url.trim_end_matches('/')),
        None => builder,
    };
    Ok((builder, None))
}

fn container_service(uri: &str, credentials: &Credentials) -> Result<ContainerService, String> {
    let is_safe = |uri: &Uri| {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        uri.scheme_str() == Some("https")
            || host == "localhost"
            || host
                .parse()
                .is_ok_and(|address: IpAddr| address.is_loopback())
            || CONTAINER_AGENTS.contains(&host)
    };
    let uri = uri.parse().ok().filter(|parsed| is_url(uri) && is_safe(parsed)).ok_or(
        "AWS_CONTAINER_CREDENTIALS_FULL_URI must be a URL with https://, or with http:// and a loopback address or that of the container agent",
    )?;
    let token = credentials.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    let token = token.map(|token| {
        let mut token = HeaderValue::try_from(token.trim()).map_err(
            |_| "AWS_CONTAINER_AUTHORIZATION_TOKEN has a line break or another control character",
        )?;
        token.set_sensitive(true);
        Ok::<_, &str>(token)
    });
    Ok(ContainerService {
        uri,
        token: token.transpose()?,
    })
}
