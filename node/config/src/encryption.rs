//! `server_encryption_options`: TLS between nodes.

use std::path::PathBuf;

use serde_json::json;

use crate::value::{InternodeEncryption, OptionValue};
use crate::yaml::{self, Node};

/// Whether connections between nodes are encrypted, and with what.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerEncryption {
    /// Whether this node encrypts the connections that it opens.
    pub is_on: bool,
    /// Whether it takes connections of both kinds.
    pub optional: bool,
    /// Whether certificates must name the address of their node.
    pub require_endpoint_verification: bool,
    /// Its certificate, its key and its authorities, if they are needed.
    pub files: Option<[PathBuf; 3]>,
}

const FILES: [&str; 3] = ["certificate", "keyfile", "truststore"];

/// Both ends always show a certificate, whatever `require_client_auth` says.
const SWITCHES: [&str; 4] = [
    "internode_encryption",
    "optional",
    "require_endpoint_verification",
    "require_client_auth",
];

fn field<T: OptionValue>(node: &Node, key: &str) -> Result<Option<T>, String> {
    node.get(key)
        .map(T::from_node)
        .transpose()
        .map_err(|why| format!("`{key}`: {why}"))
}

impl OptionValue for ServerEncryption {
    const KIND: &'static str = "MAPPING";

    fn from_text(text: &str) -> Result<Self, String> {
        Self::from_node(&yaml::parse_value(text)?)
    }

    fn from_node(node: &Node) -> Result<Self, String> {
        let entries = match node {
            Node::Map(entries) if !entries.is_empty() => entries,
            Node::Map(_) | Node::Null => return Ok(Self::default()),
            other => return Err(format!("a mapping is needed, not {}", other.describe())),
        };
        let scope: InternodeEncryption = field(node, "internode_encryption")?
            .ok_or("`internode_encryption` must say `all` or `none`")?;
        let (is_on, optional) = (
            scope != InternodeEncryption::None,
            field(node, "optional")? == Some(true),
        );
        // Files of other systems name key stores beside `none`.
        if !(is_on || optional && node.get("certificate").is_some()) {
            return Ok(Self::default());
        }
        let known = [&SWITCHES[..], &FILES].concat();
        if let Some((key, _)) = entries
            .iter()
            .find(|(key, _)| !known.contains(&key.as_str()))
        {
            return Err(format!(
                "`{key}` is not supported; there are {}",
                known.join(", ")
            ));
        }
        let [certificate, keyfile, truststore] = FILES.map(|key| {
            field(node, key)?.ok_or_else(|| format!("`{key}` is missing: a file in PEM"))
        });
        Ok(Self {
            is_on,
            optional,
            require_endpoint_verification: field(node, "require_endpoint_verification")?
                == Some(true),
            files: Some([certificate?, keyfile?, truststore?]),
        })
    }

    fn to_text(&self) -> String {
        let Some([certificate, keyfile, truststore]) = &self.files else {
            return String::new();
        };
        json!({
            "internode_encryption": if self.is_on { "all" } else { "none" },
            "optional": self.optional,
            "require_endpoint_verification": self.require_endpoint_verification,
            "certificate": certificate.to_text(),
            "keyfile": keyfile.to_text(),
            "truststore": truststore.to_text(),
        })
        .to_string()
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
        ] {
            assert!(ServerEncryption::from_text(wrong).is_err(), "{wrong}");
        }
    }
}
