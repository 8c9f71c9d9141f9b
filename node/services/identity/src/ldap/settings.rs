//! The `ldap_*` options after validation, with the filters and files that they describe.

use std::path::PathBuf;
use std::time::Duration;

use ldap3::{ldap_escape, parse_filter};
use node_config::{Options, Secret};
use node_tls::HttpsTls;
use url::Url;

use crate::{small_file, trust};

/// Each group costs a search in each login.
const GROUPS_MAX: usize = 256;
/// The parser of filters is recursive.
const FILTER_TERMS_MAX: usize = 64;

const EMPTY_BIND: &str =
    "ldap_bind_dn and its password must not be empty; unset both for anonymous searches";

#[derive(Debug)]
pub(super) struct Server {
    pub(super) url: String,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) needs_start_tls: bool,
}

impl Server {
    fn parse(text: &str) -> Option<Self> {
        let url = Url::parse(text).ok()?;
        let (port, needs_start_tls) = match url.scheme() {
            "ldap" => (389, true),
            "ldaps" => (636, false),
            _ => return None,
        };
        if text.contains(['@', '?', '#']) || !matches!(url.path(), "" | "/") {
            return None;
        }
        Some(Self {
            url: text.to_owned(),
            host: url.host_str()?.trim_matches(['[', ']']).to_owned(),
            port: url.port().unwrap_or(port),
            needs_start_tls,
        })
    }
}

#[derive(Debug)]
enum BindPassword {
    Given(Secret),
    File(PathBuf),
}

#[derive(Debug)]
pub(super) struct Settings {
    pub(super) servers: Vec<Server>,
    truststore: Option<PathBuf>,
    bind: Option<(String, BindPassword)>,
    pub(super) user_base_dn: String,
    pub(super) user_attribute: String,
    user_filter: String,
    group_filter: String,
    /// The DNs of the mapped groups, with their roles.
    pub(super) groups: Vec<(String, Vec<String>)>,
    pub(super) timeout: Duration,
    pub(super) cache_ttl: Duration,
    pub(super) refresh_interval: Duration,
}

impl Settings {
    /// Returns `None` without `ldap_urls`.
    pub(super) fn from_options(options: &Options) -> Result<Option<Self>, String> {
        if options.ldap_urls.0.is_empty() {
            return Ok(None);
        }
        let servers = options.ldap_urls.0.iter().map(|url| Server::parse(url));
        let bind = match (
            &options.ldap_bind_dn,
            &options.ldap_bind_password,
            &options.ldap_bind_password_file,
        ) {
            (None, None, None) => None,
            (Some(dn), Some(password), None) => {
                Some((dn.clone(), BindPassword::Given(password.clone())))
            }
            (Some(dn), None, Some(path)) => Some((dn.clone(), BindPassword::File(path.clone()))),
            (Some(_), ..) => {
                return Err(
                    "ldap_bind_dn requires either ldap_bind_password or ldap_bind_password_file"
                        .to_owned(),
                );
            }
            (None, ..) => {
                return Err(
                    "ldap_bind_password and ldap_bind_password_file require ldap_bind_dn"
                        .to_owned(),
                );
            }
        };
        let base = options
            .ldap_user_base_dn
            .clone()
            .filter(|dn| dn.contains('='));
        let settings = Self {
            servers: servers.collect::<Option<_>>().ok_or(
                "each of ldap_urls must be ldaps://HOST[:PORT], or ldap://HOST[:PORT] for StartTLS",
            )?,
            truststore: options.ldap_truststore.clone(),
            bind,
            user_base_dn: base
                .ok_or("ldap_user_base_dn must be a DN, such as ou=people,dc=example,dc=org")?,
            user_attribute: options.ldap_user_attribute.clone(),
            user_filter: options.ldap_user_filter.trim().to_owned(),
            group_filter: options.ldap_group_filter.trim().to_owned(),
            groups: options.ldap_role_mapping.0.clone(),
            timeout: Duration::from_millis(options.ldap_timeout_in_ms),
            cache_ttl: Duration::from_millis(options.ldap_cache_ttl_in_ms),
            refresh_interval: Duration::from_millis(options.ldap_refresh_interval_in_ms),
        };
        settings.check_groups()?;
        settings.check_filters()?;
        Ok(Some(settings))
    }

    fn check_groups(&self) -> Result<(), String> {
        if !(1..=GROUPS_MAX).contains(&self.groups.len()) {
            return Err(format!(
                "ldap_role_mapping must have 1 to {GROUPS_MAX} groups, whose members can log in"
            ));
        }
        match self.groups.iter().find(|(dn, _)| !dn.contains('=')) {
            Some((group, _)) => Err(format!(
                "ldap_role_mapping needs the whole DN of {group:?}, such as cn=admins,ou=groups,dc=example,dc=org"
            )),
            None => Ok(()),
        }
    }

    fn check_filters(&self) -> Result<(), &'static str> {
        let is_filter = |filter: &str| {
            filter.starts_with('(')
                && !filter.contains(['{', '}'])
                && filter.matches('(').count() <= FILTER_TERMS_MAX
                && parse_filter(filter).is_ok()
        };
        let is_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '-';
        // The parenthesis is escaped, which is valid only where a placeholder stands for a value.
        let example = self.group_filter("(", "(");
        if !self.user_attribute.starts_with(char::is_alphabetic)
            || !self.user_attribute.chars().all(is_name)
        {
            Err("ldap_user_attribute must be the name of an attribute, such as uid")
        } else if !is_filter(&self.user_filter) {
            Err(
                "ldap_user_filter must be a filter of at most 64 terms without placeholders, such as (objectClass=person)",
            )
        } else if !is_filter(&example) || example == self.group_filter {
            Err(
                "ldap_group_filter must be a filter of at most 64 terms with {dn} or {username}, such as (member={dn})",
            )
        } else {
            Ok(())
        }
    }

    /// The filter that finds a user.
    pub(super) fn user_filter(&self, username: &str) -> String {
        format!(
            "(&({}={}){})",
            self.user_attribute,
            ldap_escape(username),
            self.user_filter
        )
    }

    /// The filter that a user's groups match. A placeholder inside the DN or the name stays text.
    pub(super) fn group_filter(&self, dn: &str, username: &str) -> String {
        let parts = self.group_filter.split("{dn}");
        let parts = parts.map(|part| part.replace("{username}", &ldap_escape(username)));
        Vec::from_iter(parts).join(&*ldap_escape(dn))
    }

    pub(super) fn read_truststore(&self) -> Result<HttpsTls, String> {
        trust::load(self.truststore.as_deref()).map_err(|why| format!("ldap_truststore: {why}"))
    }

    /// As [`Self::read_bind_credentials`], without reading a file.
    pub(super) fn check_bind(&self) -> Result<(), String> {
        match &self.bind {
            Some((dn, BindPassword::File(_))) if dn.is_empty() => Err(EMPTY_BIND.to_owned()),
            Some((_, BindPassword::File(_))) => Ok(()),
            Some((_, BindPassword::Given(_))) | None => self.read_bind_credentials().map(drop),
        }
    }

    /// The DN and the password for searches, unless they are anonymous.
    pub(super) fn read_bind_credentials(&self) -> Result<Option<(&str, String)>, String> {
        let (dn, password) = match &self.bind {
            None => return Ok(None),
            Some((dn, BindPassword::Given(password))) => (dn, password.0.clone()),
            Some((dn, BindPassword::File(path))) => {
                let bytes = small_file::read(path)
                    .map_err(|why| format!("ldap_bind_password_file: {why}"))?;
                let text = String::from_utf8(bytes);
                let text = text.map_err(|_| "ldap_bind_password_file must be UTF-8")?;
                (dn, text.trim_end_matches(['\r', '\n']).to_owned())
            }
        };
        if dn.is_empty() || password.is_empty() {
            return Err(EMPTY_BIND.to_owned());
        }
        Ok(Some((dn, password)))
    }
}

#[cfg(test)]
mod tests {
    use ldap3::asn1::{ASNTag as _, PL, StructureTag};
    use node_config::{Names, RoleMapping};
    use node_env::{Rng as _, SeededRng};

    use super::*;

    fn leaves(tag: StructureTag) -> Vec<String> {
        match tag.payload {
            PL::P(bytes) => vec![String::from_utf8(bytes).unwrap()],
            PL::C(tags) => tags.into_iter().flat_map(leaves).collect(),
        }
    }

    #[test]
    fn any_name_stays_one_value_of_a_filter() {
        const PARTS: [&str; 13] = [
            "*",
            "(",
            ")",
            "\\",
            "\0",
            "2a",
            "|",
            "&",
            "=",
            " ",
            "é",
            "{dn}",
            "{username}",
        ];
        let options = Options {
            ldap_urls: Names(vec!["ldaps://[::1]:636".to_owned()]),
            ldap_user_base_dn: Some("dc=org".to_owned()),
            ldap_group_filter: "(|(member={dn})(memberUid={username}))".to_owned(),
            ldap_role_mapping: RoleMapping(vec![("cn=a".to_owned(), vec!["a".to_owned()])]),
            ..Options::default()
        };
        let settings = Settings::from_options(&options).unwrap().unwrap();
        let parsed = |filter: String| leaves(parse_filter(filter).unwrap().into_structure());
        let mut rng = SeededRng::new(1);
        let mut text = || {
            rng.next_u64()
                .to_le_bytes()
                .map(|byte| PARTS[usize::from(byte) % PARTS.len()])
                .concat()
        };
        for _ in 0..1_000 {
            let (dn, name) = (text(), text());
            assert_eq!(
                parsed(settings.user_filter(&name)),
                ["uid", &name, "objectClass"]
            );
            assert_eq!(
                parsed(settings.group_filter(&dn, &name)),
                ["member", &dn, "memberUid", &name]
            );
        }
    }
}
