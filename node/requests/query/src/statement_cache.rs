//! Prepared statements: the cache that all connections of the node share, and the last one of each connection.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_plan::DiagnosticCode;
use cql_protocol::{ErrorBody, Prepare};
use moka::policy::EvictionPolicy;
use moka::sync::Cache;
use node_cluster::ClusterState;

use crate::failure;
use crate::statement::{Statement, check_keyspace};
use crate::statement_id::{IdOwners, StatementId, fingerprint, statement_id};

/// The prepared statement that was executed last. The next request of a time slice, or statement of a batch, mostly asks for
/// the same, and a look-up in the cache costs as much as a small write.
///
/// It is forgotten with the time slice or batch.
/// So the cache sees what is used, and no connection keeps a statement alive.
#[derive(Debug, Default)]
pub(crate) struct LastStatement(Option<(StatementId, Arc<Statement>)>);

impl LastStatement {
    /// The statement with this id, if it is known and its tables did not change.
    pub(crate) fn current(
        &mut self,
        cache: &StatementCache,
        state: &ClusterState,
        id: &[u8],
    ) -> Result<&Arc<Statement>, ErrorBody> {
        let id = StatementId::try_from(id).map_err(|_| ErrorBody::unprepared(id))?;
        let is_wanted =
            |last: &(StatementId, Arc<Statement>)| last.0 == id && last.1.is_current(state);
        let statement = match self.0.take().filter(is_wanted) {
            Some((_, statement)) => statement,
            None => cache.current(state, &id)?,
        };
        Ok(&self.0.insert((id, statement)).1)
    }

    /// The statement and its id, unless it is forgotten.
    pub(crate) fn executed(&self) -> Option<(&StatementId, &Statement)> {
        self.0.as_ref().map(|(id, statement)| (id, &**statement))
    }

    pub(crate) fn forget(&mut self) {
        self.0 = None;
    }
}

fn columns_id(statement: &Statement) -> Option<[u8; 16]> {
    statement.kind.columns().map(|columns| *columns.id())
}

/// Of the statements whose columns have changed, those that one connection has heard of.
///
/// Once one client has prepared such a statement again, the cache has it. Another one that has no metadata ids would go on to
/// read the new rows by its old columns; so it is told, once, to prepare again as well.
#[derive(Debug, Default)]
pub(crate) struct KnownColumns(BTreeMap<Box<[u8]>, Option<[u8; 16]>>);

impl KnownColumns {
    /// Notes that the client hears of the columns of a statement; tells whether they may be new to it.
    #[inline]
    pub(crate) fn learn(&mut self, id: &[u8], statement: &Statement) -> bool {
        /// Beyond so many a client prepares some once more than it must.
        const KNOWN_MAX: usize = 1_000;
        let is_new = statement.has_changed && self.0.get(id) != Some(&columns_id(statement));
        if is_new {
            if self.0.len() == KNOWN_MAX {
                self.0.pop_first();
            }
            self.0.insert(id.into(), columns_id(statement));
        }
        is_new
    }
}

/// A statement with more bytes than this is a large one.
const LARGE: usize = 256 << 10;

/// Statements by id, the least used of them forgotten when they take too much memory.
#[derive(Clone, Debug)]
pub struct StatementCache {
    statements: Cache<StatementId, Arc<Statement>>,
    owners: Arc<IdOwners>,
}

impl StatementCache {
    /// A cache that holds about `bytes` of statements.
    #[must_use]
    pub fn new(bytes: u64) -> Self {
        // What was prepared last can be executed, however large it is.
        // The cache counts weights in 32 bits, so one statement counts as 4 GB at most.
        let most = u32::try_from(bytes).unwrap_or(u32::MAX);
        let weigh = move |_: &StatementId, statement: &Arc<Statement>| {
            u32::try_from(statement.bytes).map_or(most, |weight| weight.min(most))
        };
        let cache = Cache::builder().max_capacity(bytes).weigher(weigh);
        Self {
            statements: cache.eviction_policy(EvictionPolicy::lru()).build(),
            owners: Arc::default(),
        }
    }

    pub(crate) fn get(&self, id: &StatementId) -> Option<Arc<Statement>> {
        self.statements.get(id)
    }

    /// The statement with this id, if it is known and its tables did not change.
    pub(crate) fn current(
        &self,
        state: &ClusterState,
        id: &StatementId,
    ) -> Result<Arc<Statement>, ErrorBody> {
        self.get(id)
            .filter(|statement| statement.is_current(state))
            .ok_or_else(|| ErrorBody::unprepared(id))
    }

    pub(crate) fn insert(&self, id: StatementId, statement: Arc<Statement>) {
        let is_large = statement.bytes > LARGE;
        self.statements.insert(id, statement);
        if is_large {
            // The cache puts itself in order now and then; until then it may hold any number of them.
            self.statements.run_pending_tasks();
        }
    }

    /// The statement of a PREPARE and its id, planned unless it is at hand; `used` is the keyspace of the session.
    pub(crate) fn prepare(
        &self,
        state: &ClusterState,
        used: Option<&str>,
        Prepare { text, keyspace }: Prepare<'_>,
    ) -> Result<(StatementId, Arc<Statement>), ErrorBody> {
        // What exists is a word; so is what a session uses.
        check_keyspace(state, keyspace)?;
        let keyspace = keyspace.or(used);
        let (id, fingerprint) = (statement_id(keyspace, text), fingerprint(keyspace, text));
        let is_same = |statement: &Arc<Statement>| statement.fingerprint == Some(fingerprint);
        let old = match self.get(&id) {
            Some(statement) if is_same(&statement) && statement.is_current(state) => {
                return Ok((id, statement));
            }
            old => old,
        };
        // Planned first, so that what is no statement takes no id.
        let mut statement = Statement::plan(state, keyspace, text)?;
        if !(old.as_ref().is_none_or(is_same) && self.owners.claim(id, fingerprint)) {
            tracing::warn!(
                "rejected PREPARE: another statement has the same MD5, which indicates a crafted collision"
            );
            return Err(failure::invalid(
                "another prepared statement has the same id, the MD5 of keyspace and text; change the text, for example by adding a space",
            )
            .with_code(DiagnosticCode::Limit.as_str()));
        }
        statement.fingerprint = Some(fingerprint);
        statement.has_changed |=
            old.is_some_and(|old| old.has_changed || columns_id(&old) != columns_id(&statement));
        Ok((id, Arc::new(statement)))
    }

    /// The bytes that it holds, and its capacity. Does the pending evictions first.
    #[must_use]
    pub fn usage(&self) -> (u64, Option<u64>) {
        self.statements.run_pending_tasks();
        (
            self.statements.weighted_size(),
            self.statements.policy().max_capacity(),
        )
    }

    /// How many statements it holds, about.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.statements.entry_count()
    }

    /// Whether it holds none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[cfg(test)]
mod tests {
    use cql_protocol::ErrorKind;

    use super::*;
    use crate::tests::empty_cluster;

    /// The published "textcoll" pair: two blocks each with one MD5, which they keep with any text behind them.
    const KEYSPACES: [&str; 2] = [
        "TEXTCOLLBYfGiJUETHQ4hAcKSMd5zYpgqf1YRDhkmxHkhPWptrkoyz28wnI9V0aHmSZaAAAA()(()()(()((((((()((()((()())))()(()))))())(())))))()(()",
        "TEXTCOLLBYfGiJUETHQ4hEcKSMd5zYpgqf1YRDhkmxHkhPWptrkoyz28wnI9V0aHmSZaAAAA()(()()(()((((((()((()((()())))()(()))))())(())))))()(()",
    ];
    const TEXT: &str = "SELECT key FROM system.local";

    #[test]
    fn a_second_statement_with_one_md5_is_refused_also_after_an_eviction() {
        let (state, cache) = (empty_cluster(), StatementCache::new(1 << 20));
        let prepare = |used, text| {
            cache.prepare(
                &state,
                used,
                Prepare {
                    text,
                    keyspace: None,
                },
            )
        };
        let [first, second] = KEYSPACES.map(Some);
        let joined = [KEYSPACES[0], TEXT].concat();

        // What does not parse has the id as well, and neither takes it nor gets it.
        assert_eq!(
            prepare(None, &joined).unwrap_err().kind,
            ErrorKind::SyntaxError
        );
        let (id, statement) = prepare(first, TEXT).unwrap();
        assert_eq!(id, statement_id(second, TEXT));
        cache.insert(id, statement);
        assert_eq!(
            prepare(None, &joined).unwrap_err().kind,
            ErrorKind::SyntaxError
        );

        assert_eq!(prepare(second, TEXT).unwrap_err().kind, ErrorKind::Invalid);
        cache.statements.invalidate(&id);
        assert_eq!(prepare(second, TEXT).unwrap_err().kind, ErrorKind::Invalid);
        assert_eq!(prepare(first, TEXT).unwrap().0, id);
    }
}
