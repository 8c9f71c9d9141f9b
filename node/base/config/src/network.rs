//! The option `cidr_authorizer`.

use serde_json::json;

use crate::value::{CidrAuthorizerClass, CidrAuthorizerMode, OptionValue, field, mapping};
use crate::yaml::{self, Node};

/// `cidr_authorizer`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CidrAuthorizer {
    /// Whether the other fields count.
    pub class: CidrAuthorizerClass,
    /// `cidr_authorizer_mode`.
    pub mode: CidrAuthorizerMode,
    /// `cidr_checks_for_superusers`.
    pub checks_superusers: bool,
}

impl Default for CidrAuthorizer {
    /// A node whose options do not mention restrictions enforces them, so that it is no way around them.
    fn default() -> Self {
        Self {
            class: CidrAuthorizerClass::Cassandra,
            mode: CidrAuthorizerMode::Enforce,
            checks_superusers: false,
        }
    }
}

impl OptionValue for CidrAuthorizer {
    const KIND: &'static str = "MAPPING";

    fn from_text(text: &str) -> Result<Self, String> {
        Self::from_node(&yaml::parse_value(text)?)
    }

    fn from_node(node: &Node) -> Result<Self, String> {
        /// The last two bound the age and size of Cassandra's caches. A node here has no such cache, and so meets any bound.
        const PARAMETERS: &str = "cidr_authorizer_mode cidr_checks_for_superusers \
            cidr_groups_cache_refresh_interval ip_cache_max_size";
        if let Node::Map(_) = node {
            mapping(node, "class_name parameters")?;
            node.get("class_name")
                .ok_or("`class_name` is missing; set it to CassandraCIDRAuthorizer")?;
        }
        let parameters = match node.get("parameters") {
            // Cassandra also reads the parameters of a class from a list of one mapping.
            Some(Node::List(items)) if let [only] = items.as_slice() => only,
            Some(parameters) => parameters,
            None => &Node::Null,
        };
        mapping(parameters, PARAMETERS)?;
        Ok(Self {
            class: CidrAuthorizerClass::from_node(node)?,
            // A file from Cassandra keeps its meaning.
            mode: field(parameters, "cidr_authorizer_mode")?.unwrap_or(CidrAuthorizerMode::Monitor),
            checks_superusers: field(parameters, "cidr_checks_for_superusers")?.unwrap_or(false),
        })
    }

    fn to_text(&self) -> String {
        json!({
            "class_name": self.class.to_text(),
            "parameters": {
                "cidr_authorizer_mode": self.mode.to_text(),
                "cidr_checks_for_superusers": self.checks_superusers,
            },
        })
        .to_string()
    }
}
