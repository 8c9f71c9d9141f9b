//! Follows tables with `scylla-cdc` until it is killed, and prints a line for each row of their logs.
//!
//! ```text
//! cdc-consumer HOST:PORT SAFETY_SECONDS KEYSPACE...
//! ```
//!
//! Each keyspace has the table `t (p int PRIMARY KEY, v int)`.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use async_trait::async_trait;
use futures::future::select_all;
use scylla::client::session_builder::SessionBuilder;
use scylla::value::CqlValue;
use scylla_cdc::consumer::{CDCRow, Consumer, ConsumerFactory};
use scylla_cdc::log_reader::CDCLogReaderBuilder;

#[derive(Clone)]
struct Printer {
    keyspace: String,
}

#[async_trait]
impl Consumer for Printer {
    async fn consume_cdc(&mut self, row: CDCRow<'_>) -> Result<()> {
        let int = |name| row.get_value(name).as_ref().and_then(CqlValue::as_int);
        let [p, v] = ["p", "v"].map(|name| int(name).map_or("null".to_owned(), |n| n.to_string()));
        let (number, is_last) = (row.batch_seq_no, row.end_of_batch);
        println!(
            "{} {p} {number} {:?} {v} {is_last}",
            self.keyspace, row.operation
        );
        Ok(())
    }
}

#[async_trait]
impl ConsumerFactory for Printer {
    async fn new_consumer(&self) -> Box<dyn Consumer> {
        Box::new(self.clone())
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let Some(([node, safety], keyspaces @ [_, ..])) = arguments.split_first_chunk() else {
        bail!("usage: cdc-consumer HOST:PORT SAFETY_SECONDS KEYSPACE...");
    };
    let session = Arc::new(SessionBuilder::new().known_node(node).build().await?);
    let mut readers = Vec::new();
    for keyspace in keyspaces.iter().cloned() {
        let builder = CDCLogReaderBuilder::new()
            .session(Arc::clone(&session))
            .keyspace(&keyspace)
            .table_name("t")
            .start_timestamp(Duration::ZERO)
            .safety_interval(Duration::from_secs(safety.parse()?))
            .sleep_interval(Duration::from_secs(1))
            .consumer_factory(Arc::new(Printer { keyspace }));
        readers.push(builder.build().await?);
    }
    select_all(readers.iter_mut().map(|(_, end)| end)).await.0?;
    bail!("a reader has stopped")
}
