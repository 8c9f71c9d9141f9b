//! Reads the data center and rack from `cassandra-rackdc.properties`.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use cql_text::Lookalike;

use crate::problem::Source;
use crate::properties::{self, Property};
use crate::yaml::FILE_BYTES_MAX;

pub(crate) const FILE: &str = "cassandra-rackdc.properties";

/// The data center, rack and other settings in the file.
#[derive(Debug)]
pub(crate) struct RackDc {
    /// The file's path.
    pub(crate) path: String,
    /// By name.
    pub(crate) properties: BTreeMap<String, Property>,
}

impl RackDc {
    /// Reads the file in the first of these folders that has it, if any does. An error says what to do.
    pub(crate) fn read(
        read_file: &dyn Fn(&Path) -> io::Result<Vec<u8>>,
        folders: &[PathBuf],
    ) -> Result<Option<Self>, String> {
        for folder in folders {
            let file = folder.join(FILE);
            let path = file.display().to_string();
            let bytes = match read_file(&file) {
                Ok(bytes) if bytes.len() > FILE_BYTES_MAX => {
                    return Err(format!("{path} is larger than {FILE_BYTES_MAX} bytes"));
                }
                Ok(bytes) => bytes,
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(format!("cannot read {path}: {error}")),
            };
            // Java writes properties in Latin-1.
            let text =
                cql_text::decode_or_latin1(&bytes).map_err(|why| format!("{path}: {why}"))?;
            let properties = properties::parse(&text).map_err(|why| format!("{path}: {why}"))?;
            // Of several lines for one name the last one counts, as in Cassandra.
            let properties = properties.into_iter();
            let properties = properties.map(|property| (property.name.clone(), property));
            return Ok(Some(Self {
                path,
                properties: properties.collect(),
            }));
        }
        Ok(None)
    }

    /// Where a property stands.
    pub(crate) fn source(&self, property: &Property) -> Source {
        Source::File {
            path: self.path.clone(),
            line: property.line,
        }
    }
}

/// What to do when a file does not have a property, or none of the folders has the file.
pub(crate) fn missing(file: Option<&RackDc>, name: &str, folders: &[PathBuf]) -> String {
    if let Some(RackDc { path, properties }) = file {
        return match properties.keys().find_map(|name| Lookalike::first_in(name)) {
            Some(found) => {
                format!("{path} does not set {name}, and has a key that contains {found}")
            }
            None => format!("{path} does not set {name}; add a line {name}=..."),
        };
    }
    let folders = folders.iter().map(|folder| folder.display().to_string());
    let folders = folders.collect::<Vec<_>>().join(" or ");
    format!("{FILE} not found in {folders}; create it with the lines dc=... and rack=...")
}
