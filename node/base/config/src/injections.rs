//! Injection points that a node is started with.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::value::OptionValue;
use crate::yaml::{self, Node};

/// An injection point that is enabled from the start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartupInjection {
    /// The point's name; whether there is such a point turns out when all parts of the node have started.
    pub name: String,
    /// What else was written beside the name: what the point does, and its parameters.
    pub settings: BTreeMap<String, String>,
}

/// All that are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StartupInjections(pub Vec<StartupInjection>);

impl StartupInjection {
    fn from_map(entries: &[(String, Node)]) -> Result<Self, String> {
        let mut settings = BTreeMap::new();
        for (key, value) in entries {
            // Parameters are texts to the node.
            let text = match key.as_str() {
                "one_shot" | "skip" | "delay_ms" => value.canonical_text(),
                _ => value.scalar_text(),
            };
            let text = text.ok_or_else(|| {
                format!("`{key}` must be a single value, not {}", value.describe())
            })?;
            settings.insert(key.clone(), text);
        }
        let name = settings
            .remove("name")
            .ok_or("missing the `name` of the injection point, as in {name: stop_begins}")?;
        Ok(Self { name, settings })
    }

    fn to_json(&self) -> Value {
        let name = ("name", &self.name);
        let settings = self.settings.iter();
        let settings = settings.map(|(key, value)| (key.as_str(), value));
        let entries = std::iter::once(name).chain(settings);
        entries
            .map(|(key, value)| (key, value.as_str()))
            .collect::<Value>()
    }
}

impl OptionValue for StartupInjections {
    const KIND: &'static str = "NAME,NAME";

    /// Names with commas between them, or a list as in the file: `[{name: stop_begins, one_shot: true}]`.
    fn from_text(text: &str) -> Result<Self, String> {
        Self::from_node(&yaml::parse_value(text)?)
    }

    fn from_node(node: &Node) -> Result<Self, String> {
        match node {
            Node::Null => Ok(Self::default()),
            Node::Text(names) => {
                let names = names.split(',').map(str::trim);
                let points = names.filter(|name| !name.is_empty());
                let points = points.map(|name| StartupInjection {
                    name: name.to_owned(),
                    settings: BTreeMap::new(),
                });
                Ok(Self(points.collect()))
            }
            Node::Map(entries) => Ok(Self(vec![StartupInjection::from_map(entries)?])),
            Node::List(items) => {
                let items = items.iter().map(Self::from_node);
                let lists = items.collect::<Result<Vec<_>, _>>()?;
                Ok(Self(lists.into_iter().flat_map(|list| list.0).collect()))
            }
            Node::Plain { .. } => Err(format!(
                "expected injection point names, not {}",
                node.describe()
            )),
        }
    }

    fn to_text(&self) -> String {
        if self.0.iter().all(|point| point.settings.is_empty()) {
            let names = self.0.iter().map(|point| point.name.as_str());
            return names.collect::<Vec<_>>().join(",");
        }
        let points = self.0.iter().map(StartupInjection::to_json);
        points.collect::<Value>().to_string()
    }
}
