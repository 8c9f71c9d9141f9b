//! The `cdc` option of a table, from `system_schema.tables`.

use std::collections::BTreeMap;

use cql_client::quote_literal;

use crate::error::Error;
use crate::source::Cluster;
use crate::table::{Table, joined};

/// It is empty while CDC is off.
#[derive(Debug, Default)]
pub(crate) struct CdcOption(BTreeMap<String, String>);

impl CdcOption {
    pub(crate) async fn load(cluster: &Cluster, table: &Table) -> Result<Self, Error> {
        let extensions = cluster.extensions(table).await?;
        let extensions = extensions.ok_or_else(|| cluster.blame(&"it is not a table"))?;
        match extensions.get("cdc") {
            Some(bytes) => {
                Self::decode(bytes).ok_or_else(|| cluster.blame(&"the option cdc is malformed"))
            }
            None => Ok(Self::default()),
        }
    }

    /// Reads a count, and then keys and values after their lengths, all little-endian.
    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Self> {
        fn number(bytes: &mut &[u8]) -> Option<usize> {
            u32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?)
                .try_into()
                .ok()
        }
        let count = number(&mut bytes)?;
        let mut text = || {
            let len = number(&mut bytes)?;
            String::from_utf8(bytes.split_off(..len)?.to_vec()).ok()
        };
        (0..count)
            .map(|_| text().zip(text()))
            .collect::<Option<_>>()
            .map(Self)
    }

    /// Seconds for which the log keeps a change; `None` is for ever.
    pub(crate) fn ttl(&self) -> Option<u64> {
        self.0.get("ttl")?.parse().ok().filter(|ttl| *ttl > 0)
    }

    /// Checks that CDC is enabled, with a setting if one is needed. The error has the statement that makes it so.
    pub(crate) fn require(
        &self,
        table: &Table,
        setting: Option<(&str, &str)>,
    ) -> Result<(), Error> {
        if table.has_counters() {
            return Err("a counter table has no CDC log".into());
        }
        if self.0.is_empty() && table.name.ends_with("_scylla_cdc_log") {
            return Err("that is a CDC log; name its base table".into());
        }
        let cause = match setting {
            _ if self.0.is_empty() => "CDC is not enabled".to_owned(),
            Some((key, value)) if self.0.get(key).is_none_or(|actual| actual != value) => {
                format!("the option cdc needs '{key}': '{value}'")
            }
            _ => return Ok(()),
        };
        let given = self
            .0
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str()));
        let wanted = BTreeMap::from_iter(given.chain([("enabled", "true")]).chain(setting));
        let entry = |(key, value)| format!("{}: {}", quote_literal(key), quote_literal(value));
        let (name, entries) = (table.quoted(), joined(wanted, ", ", entry));
        Err(format!("{cause}; on Messina, run ALTER TABLE {name} WITH cdc = {{{entries}}}").into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_option_is_read_and_its_remedy_keeps_the_settings() {
        let bytes = b"\x01\0\0\0\x03\0\0\0ttl\x02\0\0\x0060";
        assert!((0..bytes.len()).all(|len| CdcOption::decode(&bytes[..len]).is_none()));
        assert!(CdcOption::decode(&[0xff; 8]).is_none());
        let (option, table) = (
            CdcOption::decode(bytes).unwrap(),
            crate::fuzz::table("k int"),
        );
        assert_eq!(option.ttl(), Some(60));
        let error = option
            .require(&table, Some(("postimage", "true")))
            .unwrap_err();
        assert!(
            error
                .0
                .ends_with("{'enabled': 'true', 'postimage': 'true', 'ttl': '60'}")
        );
    }
}
