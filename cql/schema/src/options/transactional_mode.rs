//! The option that makes one table strongly consistent, in the spellings of Cassandra and YugabyteDB.

use cql_spec::options::{Rule, TRANSACTIONAL_MODES};

use crate::change::PropertyValue;
use crate::error::SchemaError;
use crate::options::property::Reader;
use crate::options::rule::check_all;

/// The `transactional_mode` of a table. Views and the tables of indexes have that of their base table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum TransactionalMode {
    /// The table is as consistent as its keyspace.
    #[default]
    Off,
    /// It acts as [`Self::Full`], and is kept apart so that `DESCRIBE` shows what was written.
    MixedReads,
    /// The table is strongly consistent, and reads are linearizable at every level.
    Full,
}

impl TransactionalMode {
    /// The name of the option, and of the entry in `system_schema.tables.extensions` that stores it.
    pub const NAME: &'static str = "transactional_mode";

    /// The name of YugabyteDB's option.
    pub(crate) const ALIAS: &'static str = "transactions";

    /// The entry in `system_schema.tables.extensions` with the mode to which a table is being converted.
    pub const PENDING: &'static str = "transactional_migration_to";

    /// The mode that the properties of a statement set, if they set a valid one.
    #[must_use]
    pub fn set_by(properties: &[(String, PropertyValue)]) -> Option<Self> {
        let mut properties = Reader::all(properties).ok()?.into_iter();
        properties.find_map(|property| match property.name {
            Self::NAME => Self::parse(property).ok(),
            Self::ALIAS => Self::parse_alias(property).ok(),
            _ => None,
        })
    }

    /// Whether the table is strongly consistent in any keyspace, also for reads at ONE.
    #[must_use]
    #[inline]
    pub fn is_on(self) -> bool {
        self != Self::Off
    }

    /// The mode as CQL writes it.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        let [off, mixed_reads, full] = TRANSACTIONAL_MODES;
        match self {
            Self::Off => off,
            Self::MixedReads => mixed_reads,
            Self::Full => full,
        }
    }

    /// The stored form, which is the name; `None` for the default, so that other tables keep their rows.
    #[must_use]
    pub fn to_bytes(self) -> Option<Vec<u8>> {
        self.is_on().then(|| self.as_str().into())
    }

    /// The mode of a name in any case.
    #[must_use]
    pub fn from_bytes(name: &[u8]) -> Option<Self> {
        [Self::Off, Self::MixedReads, Self::Full]
            .into_iter()
            .find(|mode| name.eq_ignore_ascii_case(mode.as_str().as_bytes()))
    }

    pub(super) fn parse(property: Reader<'_>) -> Result<Self, SchemaError> {
        let text = property.text()?;
        Self::from_bytes(text.as_bytes()).ok_or_else(|| {
            property
                .config(format!(
                    "Invalid value {text} for option '{}'",
                    property.name
                ))
                .help("write 'full' or 'off'")
        })
    }

    /// Reads `transactions = {'enabled': true}`.
    pub(super) fn parse_alias(property: Reader<'_>) -> Result<Self, SchemaError> {
        let map = property.map()?;
        check_all(
            property,
            &map,
            Self::ALIAS,
            &[&[("enabled", Rule::Boolean)]],
        )?;
        match map.get("enabled").filter(|_| map.len() == 1) {
            Some(text) if text.eq_ignore_ascii_case("true") => Ok(Self::Full),
            Some(_) => Ok(Self::Off),
            None => Err(property
                .config(
                    "The option 'transactions' takes exactly the sub-option 'enabled'".to_owned(),
                )
                .help("write transactions = {'enabled': true}")),
        }
    }
}
