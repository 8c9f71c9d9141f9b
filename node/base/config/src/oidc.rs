//! `oidc_issuers`: whose tokens log in, and with which roles.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;

use serde_json::{Value, json};

use crate::role_mapping::RoleMapping;
use crate::value::{OptionValue, field, mapping};
use crate::yaml::{self, Node};

const KEYS: &str = "issuer audience jwks_uri jwks_file truststore bearer_token_file username_claim username_prefix \
    groups_claim group_roles user_roles required_claims leeway_in_s refresh_interval_in_s close_on_expiry";

/// An OpenID Connect issuer that the node trusts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OidcIssuer {
    /// The exact value of the claim `iss`.
    pub issuer: String,
    /// The claim `aud` must have one of these values. There is at least one.
    pub audiences: Vec<String>,
    /// The URL of the keys, which replaces discovery.
    pub jwks_uri: Option<String>,
    /// The file of the keys, which replaces all requests to the issuer.
    pub jwks_file: Option<PathBuf>,
    /// The CAs of the issuer's server; `None` stands for those of the system.
    pub truststore: Option<PathBuf>,
    /// The file of the token that `jwks_uri` requires.
    pub bearer_token_file: Option<PathBuf>,
    /// The claim that names the user.
    pub username_claim: String,
    /// The text that sets this issuer's users apart in logs.
    pub username_prefix: String,
    /// The claim that lists the user's groups.
    pub groups_claim: String,
    /// The roles of each group.
    pub group_roles: RoleMapping,
    /// The roles of each user.
    pub user_roles: RoleMapping,
    /// Each of these claims must have its value.
    pub required_claims: Vec<(String, String)>,
    /// The clock skew that `exp` and `nbf` tolerate.
    pub leeway_in_s: u64,
    /// The time between two loads of the keys.
    pub refresh_interval_in_s: u64,
    /// Whether a connection ends with the validity of its token.
    pub close_on_expiry: bool,
}

fn items(node: Option<&Node>) -> &[Node] {
    match node {
        None | Some(Node::Null) => &[],
        Some(Node::List(items)) => items,
        Some(one) => std::slice::from_ref(one),
    }
}

/// An empty value is refused because it mostly comes from a variable that a template did not find.
fn nonempty(key: &str, node: &Node) -> Result<String, String> {
    let text = node.scalar_text().filter(|text| !text.trim().is_empty());
    text.ok_or_else(|| format!("`{key}`: expected a text that is not empty"))
}

fn text(node: &Node, key: &str) -> Result<Option<String>, String> {
    let value = node.get(key).filter(|value| **value != Node::Null);
    value.map(|value| nonempty(key, value)).transpose()
}

fn seconds(node: &Node, key: &str, range: RangeInclusive<u64>) -> Result<Option<u64>, String> {
    match field(node, key)? {
        Some(value) if !range.contains(&value) => Err(format!(
            "`{key}` must be from {} to {}",
            range.start(),
            range.end()
        )),
        value => Ok(value),
    }
}

fn required_claims(node: &Node) -> Result<Vec<(String, String)>, String> {
    match node.get("required_claims") {
        None => Ok(Vec::new()),
        Some(Node::Map(entries)) => entries
            .iter()
            .map(|(claim, value)| Ok((claim.clone(), nonempty(claim, value)?)))
            .collect(),
        Some(_) => Err("`required_claims`: expected a mapping from claims to values".to_owned()),
    }
}

impl OidcIssuer {
    fn read(node: &Node) -> Result<Self, String> {
        mapping(node, KEYS)?;
        let audiences = items(node.get("audience")).iter();
        let issuer = Self {
            issuer: text(node, "issuer")?
                .ok_or("`issuer` is missing; copy it from the claim `iss` of a token")?,
            audiences: audiences
                .map(|one| nonempty("audience", one))
                .collect::<Result<_, _>>()?,
            jwks_uri: text(node, "jwks_uri")?,
            jwks_file: field(node, "jwks_file")?,
            truststore: field(node, "truststore")?,
            bearer_token_file: field(node, "bearer_token_file")?,
            username_claim: text(node, "username_claim")?.unwrap_or_else(|| "sub".to_owned()),
            username_prefix: field(node, "username_prefix")?.unwrap_or_default(),
            groups_claim: text(node, "groups_claim")?.unwrap_or_else(|| "groups".to_owned()),
            group_roles: field(node, "group_roles")?.unwrap_or_default(),
            user_roles: field(node, "user_roles")?.unwrap_or_default(),
            required_claims: required_claims(node)?,
            leeway_in_s: seconds(node, "leeway_in_s", 0..=600)?.unwrap_or(60),
            refresh_interval_in_s: seconds(node, "refresh_interval_in_s", 1..=3_600)?
                .unwrap_or(300),
            close_on_expiry: field(node, "close_on_expiry")? == Some(true),
        };
        issuer.check()?;
        Ok(issuer)
    }

    fn check(&self) -> Result<(), &'static str> {
        let url = self.jwks_uri.as_ref().unwrap_or(&self.issuer);
        if self.audiences.is_empty() {
            Err("`audience` is missing; without it, tokens for other applications would log in")
        } else if self.group_roles.0.is_empty() && self.user_roles.0.is_empty() {
            Err("no token could log in; set `group_roles` or `user_roles`")
        } else if self.jwks_file.is_some() && (self.jwks_uri.is_some() || self.truststore.is_some())
        {
            Err("`jwks_file` conflicts with `jwks_uri` and `truststore`; remove it or them")
        } else if self.bearer_token_file.is_some() && self.jwks_uri.is_none() {
            Err("`bearer_token_file` requires `jwks_uri`, the only URL that gets the token")
        } else if self.jwks_file.is_none() && !url.starts_with("https://") {
            Err(
                "keys are fetched only over HTTPS; begin `issuer` or `jwks_uri` with https://, or set `jwks_file`",
            )
        } else {
            Ok(())
        }
    }

    fn to_json(&self) -> Value {
        let path = |path: &Option<PathBuf>| path.as_ref().map(PathBuf::to_text);
        json!({
            "issuer": self.issuer,
            "audience": self.audiences,
            "jwks_uri": self.jwks_uri,
            "jwks_file": path(&self.jwks_file),
            "truststore": path(&self.truststore),
            "bearer_token_file": path(&self.bearer_token_file),
            "username_claim": self.username_claim,
            "username_prefix": self.username_prefix,
            "groups_claim": self.groups_claim,
            "group_roles": Value::from_iter(self.group_roles.0.clone()),
            "user_roles": Value::from_iter(self.user_roles.0.clone()),
            "required_claims": Value::from_iter(self.required_claims.clone()),
            "leeway_in_s": self.leeway_in_s,
            "refresh_interval_in_s": self.refresh_interval_in_s,
            "close_on_expiry": self.close_on_expiry,
        })
    }
}

impl FromStr for OidcIssuer {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::read(&yaml::parse_value(text)?)
    }
}

/// The issuers that the node trusts. No two have the same `issuer`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OidcIssuers(pub Vec<OidcIssuer>);

impl OptionValue for OidcIssuers {
    const KIND: &'static str = "MAPPINGS";

    fn from_text(text: &str) -> Result<Self, String> {
        Self::from_node(&yaml::parse_value(text)?)
    }

    fn from_node(node: &Node) -> Result<Self, String> {
        let mut issuers: Vec<OidcIssuer> = Vec::new();
        for (number, item) in (1_usize..).zip(items(Some(node))) {
            let new = OidcIssuer::read(item).map_err(|why| format!("entry {number}: {why}"))?;
            if issuers.iter().any(|old| old.issuer == new.issuer) {
                return Err(format!(
                    "entry {number} repeats an issuer; list all its audiences in one entry"
                ));
            }
            issuers.push(new);
        }
        Ok(Self(issuers))
    }

    fn to_text(&self) -> String {
        if self.0.is_empty() {
            return String::new();
        }
        Value::from_iter(self.0.iter().map(OidcIssuer::to_json)).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINIMAL: &str = "issuer: 'https://a', audience: 007, group_roles: {g: r}";

    #[test]
    fn issuers_are_shown_as_they_can_be_read() {
        let text = format!("[{{{MINIMAL}, required_claims: {{hd: a}}}}]");
        let issuers = OidcIssuers::from_text(&text).unwrap();
        assert_eq!(issuers.0[0].audiences, ["007"]);
        assert_eq!(OidcIssuers::from_text(&issuers.to_text()), Ok(issuers));
    }

    #[test]
    fn unsafe_or_useless_settings_are_refused() {
        for (entry, cause) in [
            (MINIMAL.replace("007", "[]"), "`audience` is missing"),
            (MINIMAL.replace("007", "''"), "not empty"),
            (MINIMAL.replace("https", "http"), "only over HTTPS"),
            (MINIMAL.replace("g: r", ""), "no token could log in"),
            (format!("{MINIMAL}, required_claim: a"), "not supported"),
            (format!("{MINIMAL}, required_claims: {{hd: }}"), "not empty"),
            (format!("{MINIMAL}, leeway_in_s: 601"), "from 0 to 600"),
            (format!("{MINIMAL}, bearer_token_file: t"), "requires"),
            (
                format!("{MINIMAL}, jwks_file: k, truststore: t"),
                "conflicts",
            ),
            (format!("{MINIMAL}}}, {{{MINIMAL}"), "repeats an issuer"),
        ] {
            let error = OidcIssuers::from_text(&format!("[{{{entry}}}]")).unwrap_err();
            assert!(error.contains(cause), "{entry}: {error}");
        }
    }
}
