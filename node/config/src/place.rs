//! Where a node is, as the file says that Cassandra has for it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use crate::problem::Source;
use crate::properties::{self, Property};

const FILE: &str = "cassandra-rackdc.properties";

/// The data center, rack and other settings in the file.
#[derive(Debug)]
pub(crate) struct RackDc {
    /// The file's path.
    pub(crate) path: String,
    pub(crate) dc: Property,
    pub(crate) rack: Property,
    /// The file's other properties.
    pub(crate) others: Vec<Property>,
}

impl RackDc {
    /// Reads the file in the first of these folders that has it. An error says what to do.
    pub(crate) fn read(
        read_file: &dyn Fn(&Path) -> io::Result<String>,
        folders: &[PathBuf],
    ) -> Result<Self, String> {
        let (path, text) = find(read_file, folders)?;
        let properties = properties::parse(&text).map_err(|why| format!("{path}: {why}"))?;
        // Of several lines for one name the last one counts, as in Cassandra.
        let properties = properties.into_iter();
        let mut properties: BTreeMap<String, Property> = properties
            .map(|property| (property.name.clone(), property))
            .collect();
        let mut take = |name: &str| {
            let missing = || format!("{path} has no {name}: add a line {name}=...");
            properties.remove(name).ok_or_else(missing)
        };
        let (dc, rack) = (take("dc")?, take("rack")?);
        let is_asked = |property: &Property| {
            property.name != "prefer_local" || !property.value.eq_ignore_ascii_case("false")
        };
        Ok(Self {
            dc,
            rack,
            others: properties.into_values().filter(is_asked).collect(),
            path,
        })
    }

    /// Where a property stands.
    pub(crate) fn source(&self, property: &Property) -> Source {
        Source::File {
            path: self.path.clone(),
            line: property.line,
        }
    }
}

/// Path and text of the file.
fn find(
    read_file: &dyn Fn(&Path) -> io::Result<String>,
    folders: &[PathBuf],
) -> Result<(String, String), String> {
    for folder in folders {
        let path = folder.join(FILE);
        let shown = path.display().to_string();
        match read_file(&path) {
            Ok(text) => return Ok((shown, text)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(format!("{shown} cannot be read: {error}")),
        }
    }
    let folders = folders.iter().map(|folder| folder.display().to_string());
    let folders = folders.collect::<Vec<_>>().join(" or ");
    Err(format!(
        "there is no {FILE} in {folders}: write it, with a line dc=... and a line rack=..."
    ))
}
