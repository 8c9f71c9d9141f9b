//! `cdc`: its sub-options, and their spellings.

use super::MAX_TTL_SECONDS;

/// The name of a log is that of its base table with this suffix.
pub const LOG_SUFFIX: &str = "_scylla_cdc_log";
/// Begins the columns that a log adds to those of its base table.
pub const COLUMN_PREFIX: &str = "cdc$";

/// What change data capture records of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CdcOptions {
    /// Whether writes are captured.
    pub enabled: bool,
    /// What the log shows of a row before a write.
    pub preimage: Preimage,
    /// Whether it shows the row after an insert or update.
    pub postimage: bool,
    /// Whether deltas have only the primary key, which is `'delta': 'keys'`.
    pub keys_only: bool,
    /// Seconds for which the log keeps a change; 0 is for ever.
    pub ttl: u32,
}

/// The columns of a pre-image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Preimage {
    /// There is no pre-image.
    Off,
    /// The columns that the write changes.
    Written,
    /// All columns.
    Full,
}

/// Why an entry of the map is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InvalidEntry {
    /// There is no such sub-option.
    Key,
    /// The sub-option takes these values instead.
    Value(&'static str),
}

impl Default for CdcOptions {
    fn default() -> Self {
        Self {
            enabled: false,
            preimage: Preimage::Off,
            postimage: false,
            keys_only: false,
            ttl: 86_400,
        }
    }
}

impl CdcOptions {
    /// The name of the property, and its key among the `extensions` of a table.
    pub const NAME: &str = "cdc";
    /// The sub-options, sorted.
    pub const KEYS: [&str; 5] = ["delta", "enabled", "postimage", "preimage", "ttl"];

    /// Sets a sub-option.
    ///
    /// # Errors
    /// [`InvalidEntry`].
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), InvalidEntry> {
        let value = value.trim().to_ascii_lowercase();
        let switch = |expected| match value.as_str() {
            "true" | "yes" | "on" | "1" => Ok(true),
            "false" | "no" | "off" | "0" => Ok(false),
            _ => Err(InvalidEntry::Value(expected)),
        };
        match (key, value.as_str()) {
            ("enabled", _) => self.enabled = switch("true or false")?,
            ("postimage", _) => self.postimage = switch("true or false")?,
            ("preimage", "full") => self.preimage = Preimage::Full,
            ("preimage", _) if switch("true, false or full")? => self.preimage = Preimage::Written,
            ("preimage", _) => self.preimage = Preimage::Off,
            ("delta", "full" | "keys") => self.keys_only = value == "keys",
            ("delta", _) => return Err(InvalidEntry::Value("full or keys")),
            ("ttl", _) => {
                let ttl = value.parse().ok().filter(|ttl| *ttl <= MAX_TTL_SECONDS);
                self.ttl = ttl.ok_or(InvalidEntry::Value(
                    "a number of seconds up to 20 years, or 0 to keep all changes",
                ))?;
            }
            _ => return Err(InvalidEntry::Key),
        }
        Ok(())
    }

    /// All sub-options with their values, as consumers expect them.
    pub fn entries(self) -> impl Iterator<Item = (String, String)> {
        let preimage = match self.preimage {
            Preimage::Off => "false",
            Preimage::Written => "true",
            Preimage::Full => "full",
        };
        Self::KEYS.map(str::to_owned).into_iter().zip([
            if self.keys_only { "keys" } else { "full" }.to_owned(),
            self.enabled.to_string(),
            self.postimage.to_string(),
            preimage.to_owned(),
            self.ttl.to_string(),
        ])
    }

    /// Whether a write must read the rows that it changes.
    #[must_use]
    pub fn has_images(&self) -> bool {
        self.enabled && (self.postimage || self.preimage != Preimage::Off)
    }
}
