//! The type of the options that map the groups of an identity provider to roles.

use crate::value::OptionValue;
use crate::yaml::{self, Node};

/// Groups, each with the roles of its members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoleMapping(pub Vec<(String, Vec<String>)>);

impl OptionValue for RoleMapping {
    const KIND: &'static str = "MAPPING";

    fn from_text(text: &str) -> Result<Self, String> {
        Self::from_node(&yaml::parse_value(text)?)
    }

    fn from_node(node: &Node) -> Result<Self, String> {
        let entries = match node {
            Node::Null => return Ok(Self::default()),
            Node::Map(entries) => entries,
            Node::Plain { .. } | Node::Text(_) | Node::List(_) => {
                return Err(r#"expected a mapping such as {"group": ["role"]}"#.to_owned());
            }
        };
        let entries = entries.iter().map(|(group, roles)| {
            let roles = if let Node::List(roles) = roles {
                roles.as_slice()
            } else {
                std::slice::from_ref(roles)
            };
            let roles: Option<Vec<_>> = roles
                .iter()
                .map(|role| role.scalar_text().filter(|role| !role.is_empty()))
                .collect();
            match roles {
                _ if group.is_empty() => Err("the name of a group must not be empty".to_owned()),
                Some(roles) if !roles.is_empty() => Ok((group.clone(), roles)),
                Some(_) | None => Err(format!(
                    "group `{group}` needs a role or a list of roles; quote a group that has commas"
                )),
            }
        });
        entries.collect::<Result<_, _>>().map(Self)
    }

    fn to_text(&self) -> String {
        if self.0.is_empty() {
            return String::new();
        }
        serde_json::Value::from_iter(self.0.iter().cloned()).to_string()
    }
}
