//! A reader of a change feed, which resumes on any node from the position that another one has given it.

use std::collections::BTreeSet;

use messina_tests::HANG_TIMEOUT;
use messina_tests::node::Node;
use node_env::Deadline;
use serde_json::Value;

use crate::cluster::released::answer;
use crate::cluster::timed_journal::TimedJournal;

/// The `cdc$operation` of an insert.
const INSERT: i32 = 2;

pub(super) struct Feed {
    table: &'static str,
    may_repeat: bool,
    position: String,
    /// The keys of the inserts before that position.
    keys: BTreeSet<i32>,
}

impl Feed {
    /// The feed of an eventually consistent table, from its start.
    pub(super) fn at_least_once(table: &'static str) -> Self {
        Self {
            table,
            may_repeat: true,
            position: "0x".to_owned(),
            keys: BTreeSet::new(),
        }
    }

    /// The feed of a strongly consistent table, from its start.
    pub(super) fn exactly_once(table: &'static str) -> Self {
        Self {
            may_repeat: false,
            ..Self::at_least_once(table)
        }
    }

    /// Reads at least one page, and goes on until it has every write that was acknowledged before `time`.
    pub(super) async fn read_until(&mut self, node: &Node, journal: &TimedJournal, time: i64) {
        let deadline = Deadline::after(HANG_TIMEOUT);
        loop {
            self.read_page(node).await;
            match journal.compare(self.table, &(time..=i64::MAX), &self.keys) {
                Ok(()) => return,
                Err(why) => assert!(!deadline.has_passed(), "the feed of {why}"),
            }
        }
    }

    async fn read_page(&mut self, node: &Node) {
        let (table, position) = (self.table, &self.position);
        let select = format!("SELECT JSON * FROM CHANGES({table}) WHERE position > {position}");
        for text in answer(node, &select).await {
            let row: Value = serde_json::from_str(&text).unwrap();
            let position = row["position"].as_str().unwrap();
            position.clone_into(&mut self.position);
            if row["cdc$operation"] == INSERT {
                let key = i32::try_from(row["v"].as_i64().unwrap()).unwrap();
                let is_new = self.keys.insert(key);
                assert!(is_new || self.may_repeat, "{table} repeats {text}");
            }
        }
    }
}
