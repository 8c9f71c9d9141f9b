//! The fake node's [`ConfigApi`].

use futures_util::future::BoxFuture;
use node_api::{AdminError, ConfigApi, Maintenance, OptionKind, OptionRow};
use node_env::{Published, Sampling};

use super::node::FakeNode;

impl ConfigApi for FakeNode {
    fn options(&self) -> Vec<OptionRow> {
        let row = |name: &str, value: &str, kind, source: &str, doc: &str| OptionRow {
            name: name.to_owned(),
            value: value.to_owned(),
            kind,
            source: source.to_owned(),
            doc: doc.to_owned(),
        };
        let ttl = |name| row(name, "60", OptionKind::Number, "default", "Seconds.");
        vec![
            ttl("task_ttl_in_seconds"),
            ttl("user_task_ttl_in_seconds"),
            row(
                "stream_io_throughput_mb_per_sec",
                "24",
                OptionKind::Number,
                "default",
                "MiB/s.",
            ),
            row(
                "api_port",
                "10000",
                OptionKind::Number,
                "default",
                "Port of the REST interface.",
            ),
            row(
                "cluster_name",
                "7",
                OptionKind::Text,
                "yaml",
                "The cluster's name.",
            ),
            row(
                "developer_mode",
                "true",
                OptionKind::Flag,
                "cli",
                "Fewer checks.",
            ),
            row("smp", "", OptionKind::Number, "default", "Shards."),
        ]
    }

    fn set_option(&self, name: &str, value: &str) -> Result<(), AdminError> {
        match name {
            "smp" => Err(AdminError::Rejected {
                why: "cannot be changed on a running node".to_owned(),
            }),
            _ => {
                self.operations
                    .lock()
                    .unwrap()
                    .push(format!("{name}={value}"));
                Ok(())
            }
        }
    }

    fn sampling(&self) -> &Published<Sampling> {
        &self.sampling
    }

    fn reload_config(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{:?}", Maintenance::ReloadConfig))
    }

    fn set_native_transport(&self, is_enabled: bool) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{:?}", Maintenance::SetNativeTransport(is_enabled)))
    }
}
