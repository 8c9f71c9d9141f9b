//! A node with one of the engines, and a connection to it.

use std::path::PathBuf;
use std::time::Duration;

use messina_benches::BenchResult;
use messina_benches::node::Node;
use messina_benches::pipeline::Pipeline;
use messina_benches::rows::KEYSPACE;
use messina_benches::stopwatch::sleep;

use crate::workloads::{Client, Workload};

/// What the command line asks for.
pub(crate) struct Setup {
    pub(crate) program: PathBuf,
    pub(crate) engines: Vec<String>,
    pub(crate) rows: u64,
}

pub(crate) struct Server {
    pub(crate) node: Node,
    pub(crate) connection: Pipeline,
}

impl Server {
    pub(crate) fn start(setup: &Setup, engine: &str, options: &[&str]) -> BenchResult<Self> {
        let common = ["--backend", engine, "--commitlog-sync", "periodic"];
        let mut node = Node::spawn_with_api(&setup.program, &[&common, options].concat());
        let mut connection = node.connect()?;
        connection.query(KEYSPACE)?;
        Ok(Self { node, connection })
    }

    /// Sends the first `count` requests of a workload.
    pub(crate) fn run(&mut self, workload: Workload, count: u64) -> BenchResult {
        Client::new(&mut self.connection, workload)?.send(&mut self.connection, 0..count)
    }

    /// Flushes, and waits until compactions have ended.
    pub(crate) fn settle(&self) -> BenchResult {
        self.node.nodetool("flush")?;
        loop {
            let before = self.node.usage().cpu_time()?;
            sleep(Duration::from_secs(1));
            let is_idle = self.node.usage().cpu_time()? - before < Duration::from_millis(30);
            if is_idle && self.node.metric("messina_compaction_backlog_bytes")? == 0.0 {
                return Ok(());
            }
        }
    }
}
