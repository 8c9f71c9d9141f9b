//! Chooses the source of S3 credentials. No service is asked unless the command line allows it.

use std::net::IpAddr;

use http::{HeaderValue, Uri};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};

/// The agents of ECS and EKS.
const CONTAINER_AGENTS: [&str; 3] = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23"];

/// CI and compose files make an empty variable of an unset one.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name)
        .ok()
        .filter(|value| !value.trim().is_empty())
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
    uses_instance_credentials: bool,
) -> Result<(AmazonS3Builder, Option<ContainerService>), String> {
    let value = |key| builder.get_config_value(&key);
    let has = |key| value(key).is_some();
    // Without keys, the library would ask the metadata service of whatever network this is.
    if (has(Key::AccessKeyId) && has(Key::SecretAccessKey)) == uses_instance_credentials {
        return Err("S3 needs either AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or --instance-credentials".to_owned());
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
        return Ok((builder, Some(container_service(&uri)?)));
    }
    if has(Key::WebIdentityTokenFile) {
        return Err("AWS_WEB_IDENTITY_TOKEN_FILE is set without AWS_ROLE_ARN; set both, or neither to use the instance's role".to_owned());
    }
    if variable("AWS_EC2_METADATA_DISABLED")
        .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    {
        return Err("--instance-credentials has no source: AWS_EC2_METADATA_DISABLED is true, and no variable names a container or web identity service".to_owned());
    }
    let endpoint =
        value(Key::MetadataEndpoint).or_else(|| variable("AWS_EC2_METADATA_SERVICE_ENDPOINT"));
    let builder = match endpoint {
        Some(url) if !is_url(&url) => {
            return Err("the endpoint of the instance metadata must be a URL that begins with http:// or https://".to_owned());
        }
        Some(url) => builder.with_metadata_endpoint(url.trim_end_matches('/')),
        None => builder,
    };
    Ok((builder, None))
}

/// The library panics on an endpoint that either parser rejects.
pub(crate) fn is_url(text: &str) -> bool {
    text.parse::<Uri>().is_ok()
        && url::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
}

fn container_service(uri: &str) -> Result<ContainerService, String> {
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
    let token = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(|token| {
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
