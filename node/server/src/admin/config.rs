//! Carries out an operator's changes of the options and of the CQL ports, which the process owns.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use node_api::{AdminError, ConfigApi, OptionKind, OptionRow};
use node_config::Source;
use node_env::{Published, Sampling};

use crate::config_reload::{LiveOptions, ReadConfig};
use crate::native_transport::NativeTransport;

/// The handles that changes of this node's settings use.
pub(crate) struct ConfigAdmin {
    pub(crate) options: Arc<LiveOptions>,
    pub(crate) read_config: ReadConfig,
    pub(crate) transport: NativeTransport,
}

impl ConfigApi for ConfigAdmin {
    fn options(&self) -> Vec<OptionRow> {
        let config = self.options.config.load();
        config
            .rows()
            .into_iter()
            .map(|row| OptionRow {
                name: row.name.to_owned(),
                kind: match row.kind {
                    // A size with its unit and `warn` stay texts.
                    "NUMBER" | "SIZE" => OptionKind::Number,
                    "true|false" | "false|warn|true" => OptionKind::Flag,
                    _ => OptionKind::Text,
                },
                value: row.value,
                source: row.source.to_owned(),
                doc: node_config::spec(row.name)
                    .map_or_else(String::new, |spec| spec.doc.to_owned()),
            })
            .collect()
    }

    fn set_option(&self, name: &str, value: &str) -> Result<(), AdminError> {
        let set = self.options.set_options([(name, value)], &Source::Rest);
        set.map_err(|error| AdminError::Rejected {
            why: error.to_string(),
        })
    }

    fn sampling(&self) -> &Published<Sampling> {
        &self.options.clients.sampling
    }

    fn reload_config(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        let (options, read) = (Arc::clone(&self.options), Arc::clone(&self.read_config));
        Box::pin(async move {
            options
                .reload_options(&read)
                .map_err(|error| AdminError::Rejected {
                    why: error.to_string(),
                })
        })
    }

    fn set_native_transport(&self, is_enabled: bool) -> BoxFuture<'static, Result<(), AdminError>> {
        let transport = self.transport.clone();
        Box::pin(async move { transport.set_enabled(is_enabled).await })
    }
}
