//! `server_encryption_options` and `client_encryption_options`, as the files of Cassandra and of ScyllaDB write them.
//! The options of the HTTP ports have the keys of the latter.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::policy::Names;
use crate::value::{InternodeEncryption, OptionValue, field, mapping};
use crate::yaml::{self, Node};

/// Those behind `cipher_suites` say how Java opens its stores, and have nothing to say about PEM.
const KEYS: &str = "optional require_client_auth require_endpoint_verification certificate keyfile keystore truststore \
    protocol accepted_protocols cipher_suites keystore_password truststore_password store_type algorithm ssl_context_factory";

/// The files of one end, in PEM, and what it agrees to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsOptions {
    /// Its certificate, and those between it and the authority.
    pub certificate: PathBuf,
    /// The key of that certificate; it may be the same file.
    pub keyfile: PathBuf,
    /// The authorities of the other end, if that is asked for a certificate.
    pub truststore: Option<PathBuf>,
    /// Versions of TLS; all if there are none.
    pub protocols: Names,
    /// All if there are none.
    pub cipher_suites: Names,
    /// Whether connections without encryption are taken, too.
    pub optional: bool,
}

impl TlsOptions {
    /// `None` if nothing is to be encrypted.
    fn read(node: &Node, is_on: bool, verifies: bool) -> Result<Option<Self>, String> {
        let (optional, keystore) = (
            field(node, "optional")? == Some(true),
            field::<PathBuf>(node, "keystore")?,
        );
        // Cassandra's own file names this store, which need not exist, while encryption is off.
        let has_pem = node.get("certificate").is_some()
            || keystore
                .as_ref()
                .is_some_and(|path| !path.ends_with(".keystore"));
        if !(is_on || optional && has_pem) {
            return Ok(None);
        }
        let file = |key, or: &Option<PathBuf>| {
            match field(node, key)?.or(or.clone()) {
                None => Err(format!(
                    "`{key}` is missing; expected the path of a PEM file"
                )),
                // Paths are shown in the log and in `system.config`.
                Some(path) if path.to_text().contains("-----") => Err(format!(
                    "`{key}` must be the path of a file, not its content"
                )),
                Some(path) => Ok(path),
            }
        };
        let mut protocols: Names = field(node, "accepted_protocols")?.unwrap_or_default();
        protocols
            .0
            .extend(field::<String>(node, "protocol")?.filter(|protocol| protocol != "TLS"));
        Ok(Some(Self {
            certificate: file("certificate", &keystore)?,
            keyfile: file("keyfile", &keystore)?,
            truststore: verifies.then(|| file("truststore", &None)).transpose()?,
            protocols,
            cipher_suites: field(node, "cipher_suites")?.unwrap_or_default(),
            optional,
        }))
    }

    fn to_text(&self, more: [(&str, Value); 2]) -> String {
        let own = [
            ("certificate", json!(self.certificate.to_text())),
            ("keyfile", json!(self.keyfile.to_text())),
            (
                "truststore",
                json!(self.truststore.as_ref().map(PathBuf::to_text)),
            ),
            ("accepted_protocols", json!(self.protocols.0)),
            ("cipher_suites", json!(self.cipher_suites.0)),
            ("optional", json!(self.optional)),
        ];
        Value::from_iter(own.into_iter().chain(more)).to_string()
    }
}

/// Whether connections between nodes are encrypted. Both ends always show a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerEncryption {
    /// Whether this node encrypts the connections that it opens.
    pub is_on: bool,
    /// Whether certificates must name the address of their node.
    pub require_endpoint_verification: bool,
    /// With what, if it takes encrypted connections.
    pub tls: Option<TlsOptions>,
}

impl OptionValue for ServerEncryption {
    const KIND: &'static str = "MAPPING";

    fn from_text(text: &str) -> Result<Self, String> {
        Self::from_node(&yaml::parse_value(text)?)
    }

    fn from_node(node: &Node) -> Result<Self, String> {
        let scope: Option<InternodeEncryption> = field(node, "internode_encryption")?;
        let is_on = scope.is_some_and(|scope| scope != InternodeEncryption::None);
        let tls = TlsOptions::read(node, is_on, true)?;
        if tls.is_some() || scope.is_none() {
            mapping(
                node,
                &format!("internode_encryption {KEYS} legacy_ssl_storage_port_enabled"),
            )?;
        }
        if scope.is_none() && matches!(node, Node::Map(entries) if !entries.is_empty()) {
            return Err("`internode_encryption` must be `all` or `none`".to_owned());
        }
        Ok(Self {
            is_on,
            require_endpoint_verification: field(node, "require_endpoint_verification")?
                == Some(true),
            tls,
        })
    }

    fn to_text(&self) -> String {
        let own = [
            (
                "internode_encryption",
                json!(if self.is_on { "all" } else { "none" }),
            ),
            (
                "require_endpoint_verification",
                json!(self.require_endpoint_verification),
            ),
        ];
        self.tls
            .as_ref()
            .map(|tls| tls.to_text(own))
            .unwrap_or_default()
    }
}

/// Whether the connections of clients are encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientEncryption {
    /// Whether a client that speaks TLS must show a certificate.
    pub require_client_auth: bool,
    /// With what, if they can be.
    pub tls: Option<TlsOptions>,
}

impl ClientEncryption {
    /// Whether connections without encryption are refused.
    #[must_use]
    pub fn requires_tls(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| !tls.optional)
    }
}

impl OptionValue for ClientEncryption {
    const KIND: &'static str = "MAPPING";

    fn from_text(text: &str) -> Result<Self, String> {
        Self::from_node(&yaml::parse_value(text)?)
    }

    fn from_node(node: &Node) -> Result<Self, String> {
        let enabled = field(node, "enabled")?;
        let (asks, require_client_auth) =
            match field::<String>(node, "require_client_auth")?.as_deref() {
                Some("optional") => (true, false),
                Some("required") => (true, true),
                _ => field(node, "require_client_auth")?.map_or((false, false), |it| (it, it)),
            };
        let tls = TlsOptions::read(node, enabled == Some(true), asks)?;
        if tls.is_some() || enabled.is_none() {
            mapping(node, &format!("enabled {KEYS}"))?;
        }
        // Without it nothing would be encrypted, unless that is optional.
        if enabled.is_none()
            && tls.is_none()
            && matches!(node, Node::Map(entries) if !entries.is_empty())
        {
            return Err("`enabled` must be `true` or `false`".to_owned());
        }
        if tls.is_some() && field(node, "require_endpoint_verification")? == Some(true) {
            return Err("`require_endpoint_verification` is not supported for clients: client certificates identify roles, not hosts".to_owned());
        }
        Ok(Self {
            require_client_auth,
            tls,
        })
    }

    fn to_text(&self) -> String {
        let Some(tls) = &self.tls else {
            return String::new();
        };
        let auth = if tls.truststore.is_some() && !self.require_client_auth {
            json!("optional")
        } else {
            json!(self.require_client_auth)
        };
        tls.to_text([("enabled", json!(true)), ("require_client_auth", auth)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wish_for_encryption_is_met_or_refused() {
        let on = ServerEncryption::from_text(
            "{internode_encryption: dc, certificate: a, keyfile: b, truststore: c}",
        );
        assert_eq!(
            ServerEncryption::from_text(&on.as_ref().unwrap().to_text()),
            on
        );
        assert!(on.unwrap().is_on);
        assert_eq!(
            ServerEncryption::from_text("{internode_encryption: none, keystore: k}"),
            Ok(ServerEncryption::default())
        );
        for wrong in [
            "all",
            "{internode_encrytpion: all}",
            "{internode_encryption: all}",
            "{internode_encryption: all, keystore: k}",
            "{internode_encryption: all, keystore: '-----BEGIN PRIVATE KEY-----', truststore: c}",
        ] {
            assert!(ServerEncryption::from_text(wrong).is_err(), "{wrong}");
        }
        assert!(ClientEncryption::from_text("{keystore: k}").is_err());
        let optional = ClientEncryption::from_text("{keystore: k, optional: true}");
        assert!(optional.unwrap().tls.unwrap().optional);
    }
}
