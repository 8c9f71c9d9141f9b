//! The loggers of the fake node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;

use node_api::{LogLevel, LogLevels, Loggers, UnknownLogger};

/// Two loggers.
pub(crate) struct FakeLoggers {
    levels: Mutex<BTreeMap<String, LogLevel>>,
}

impl FakeLoggers {
    pub(crate) fn new() -> Arc<Self> {
        let names = ["node_query", "node_storage"];
        let levels = names.map(|name| (name.to_owned(), LogLevel::Info));
        let levels = Mutex::new(BTreeMap::from(levels));
        Arc::new(Self { levels })
    }
}

impl LogLevels for FakeLoggers {
    fn levels(&self) -> BTreeMap<String, LogLevel> {
        self.levels.lock().unwrap().clone()
    }

    fn set(&self, which: Loggers<'_>, level: LogLevel) -> Result<(), UnknownLogger> {
        let mut levels = self.levels.lock().unwrap();
        match which {
            Loggers::All => levels.values_mut().for_each(|known| *known = level),
            Loggers::One(name) => match levels.get_mut(name) {
                Some(known) => *known = level,
                None => {
                    return Err(UnknownLogger {
                        name: name.to_owned(),
                    });
                }
            },
        }
        Ok(())
    }
}
