//! The latest polls that kept a shard for long.

use std::collections::VecDeque;
use std::sync::Arc;

use cql_types::WriteTime;
use node_env::polls::LongPoll;

use super::description::Description;

const POLLS_MAX: usize = 32;

/// A long poll, with the statements that it worked on.
#[derive(Clone, Debug)]
pub struct DescribedPoll {
    /// When it ended.
    pub time: WriteTime,
    /// Its task and duration.
    pub poll: LongPoll,
    /// Its last statements, newest first and without literals. One of them has taken long.
    pub statements: Vec<Arc<Description>>,
}

pub(super) fn push(polls: &mut VecDeque<DescribedPoll>, poll: DescribedPoll) {
    if polls.len() == POLLS_MAX {
        polls.pop_front();
    }
    polls.push_back(poll);
}
