//! Prepared statements: the cache that all connections of the node share, and the recent ones of each connection.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use cql_plan::DiagnosticCode;
use cql_protocol::{ErrorBody, Prepare};
use moka::policy::EvictionPolicy;
use moka::sync::Cache;
use node_cluster::{ClusterFeature, ClusterState};
use node_env::injected_bug;

use crate::failure;
use crate::statement::{Statement, check_keyspace};
use crate::statement_id::{
    IdOwners, StatementId, fingerprint, follower_id, retyped_id, statement_id,
};

/// The most earlier statements that a connection or a batch remembers.
const EARLIER_MAX: usize = 32;

/// One of so many lookups goes to the cache anyway. The number is prime, so that statements that take turns all get there.
const SAMPLED_EVERY: u8 = 61;

/// The prepared statements that a connection or a batch has executed lately. A lookup in the cache costs as much as a tenth of a
/// small request, and writes to memory that all shards share.
///
/// Only an insertion makes the cache evict or replace a statement, so the earlier ones are looked up again after each. By then
/// the cache may have chosen what to evict, so it also sees a sample of the lookups between insertions.
#[derive(Debug, Default)]
pub(crate) struct RecentStatements {
    last: Option<(StatementId, Arc<Statement>)>,
    /// They are weak, so that no idle connection keeps a statement alive.
    earlier: Vec<(StatementId, Weak<Statement>)>,
    /// The insertions into the cache before any of these was looked up.
    insertions: u64,
    /// The lookups since the last sampled one.
    unsampled: u8,
    /// Whether they are those of a follower. Nobody else finds the statements that were planned for one.
    is_follower: bool,
}

impl RecentStatements {
    /// For a session that may be a follower's.
    #[inline]
    pub(crate) fn new(is_follower: bool) -> Self {
        Self {
            is_follower,
            ..Self::default()
        }
    }

    /// The statement with this id, if it is known and its tables did not change.
    #[inline]
    pub(crate) fn current(
        &mut self,
        cache: &StatementCache,
        state: &ClusterState,
        id: &[u8],
    ) -> Result<&Arc<Statement>, ErrorBody> {
        let id = StatementId::try_from(id).map_err(|_| ErrorBody::unprepared(id))?;
        if !matches!(&self.last, Some(last) if last.0 == id && last.1.is_current(state)) {
            self.look_up(cache, state, id)?;
        }
        let Some((_, statement)) = &self.last else {
            unreachable!("a statement that was found is the last one");
        };
        Ok(statement)
    }

    #[inline(never)]
    fn look_up(
        &mut self,
        cache: &StatementCache,
        state: &ClusterState,
        id: StatementId,
    ) -> Result<(), ErrorBody> {
        self.release();
        let insertions = cache.insertions.load(Ordering::Acquire);
        if std::mem::replace(&mut self.insertions, insertions) != insertions {
            self.earlier.clear();
        }
        self.unsampled = (self.unsampled + 1) % SAMPLED_EVERY;
        let earlier = self.earlier.iter().find(|earlier| earlier.0 == id);
        let statement = match earlier.and_then(|earlier| earlier.1.upgrade()) {
            Some(statement) if self.unsampled != 0 && statement.is_current(state) => statement,
            _ => cache.current(state, &id)?,
        };
        if statement.is_for_follower && !self.is_follower {
            return Err(ErrorBody::unprepared(&id));
        }
        self.last = Some((id, statement));
        Ok(())
    }

    /// The last statement and its id, unless it is released.
    pub(crate) fn executed(&self) -> Option<(&StatementId, &Statement)> {
        self.last.as_ref().map(|(id, statement)| (id, &**statement))
    }

    /// Stops keeping the last statement alive.
    pub(crate) fn release(&mut self) {
        let Some((id, statement)) = self.last.take() else {
            return;
        };
        if self.earlier.iter().all(|earlier| earlier.0 != id) {
            if self.earlier.len() == EARLIER_MAX {
                // An id is a hash, so this evicts at random.
                self.earlier.swap_remove(usize::from(id[0]) % EARLIER_MAX);
            }
            self.earlier.push((id, Arc::downgrade(&statement)));
        }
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
        statement.has_changed && self.learn_change(id, statement)
    }

    #[cold]
    fn learn_change(&mut self, id: &[u8], statement: &Statement) -> bool {
        /// Beyond so many a client prepares some once more than it must.
        const KNOWN_MAX: usize = 1_000;
        let is_new = self.0.get(id) != Some(&columns_id(statement));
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
    insertions: Arc<AtomicU64>,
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
            insertions: Arc::default(),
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
        self.insertions.fetch_add(1, Ordering::Release);
        if is_large {
            // The cache puts itself in order now and then; until then it may hold any number of them.
            self.statements.run_pending_tasks();
        }
    }

    /// As [`StatementCache::prepare`], for a session that may be a follower's. Its writes have plans and ids of their own.
    pub(crate) fn prepare_for(
        &self,
        state: &ClusterState,
        used: Option<&str>,
        prepare: Prepare<'_>,
        is_follower: bool,
    ) -> Result<(StatementId, Arc<Statement>), ErrorBody> {
        // Drivers demand the same id from all nodes, so also from those of an older release.
        if is_follower && state.feature_enabled(ClusterFeature::StandbyTables) {
            check_keyspace(state, prepare.keyspace)?;
            let (keyspace, text) = (prepare.keyspace.or(used), prepare.text);
            let mut statement = Statement::plan_for(state, keyspace, text, true)?;
            if statement.is_for_follower {
                let fingerprint = fingerprint(keyspace, text);
                let ordinary = if statement.binds_retyped(state) {
                    retyped_id(fingerprint, &statement.markers)
                } else {
                    statement_id(keyspace, text)
                };
                statement.fingerprint = Some(fingerprint);
                return Ok((follower_id(fingerprint, ordinary), Arc::new(statement)));
            }
        }
        self.prepare(state, used, prepare)
    }

    /// The statement of a PREPARE and its id, planned unless it is at hand; `used` is the keyspace of the session.
    fn prepare(
        &self,
        state: &ClusterState,
        used: Option<&str>,
        Prepare { text, keyspace }: Prepare<'_>,
    ) -> Result<(StatementId, Arc<Statement>), ErrorBody> {
        // What exists is a word; so is what a session uses.
        check_keyspace(state, keyspace)?;
        let keyspace = keyspace.or(used);
        let (mut id, fingerprint) = (statement_id(keyspace, text), fingerprint(keyspace, text));
        let is_same = |statement: &Arc<Statement>| statement.fingerprint == Some(fingerprint);
        let mut old = match self.get(&id) {
            Some(statement) if is_same(&statement) && statement.is_current(state) => {
                return Ok((id, statement));
            }
            old => old,
        };
        // Planned first, so that what is no statement takes no id.
        let mut statement = Statement::plan(state, keyspace, text)?;
        if statement.binds_retyped(state)
            && !injected_bug!(state.local.bugs, KeepIdOfRetypedStatement)
        {
            id = retyped_id(fingerprint, &statement.markers);
            old = self.get(&id);
        }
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

    fn prepared(cache: &StatementCache, state: &ClusterState, number: usize) -> StatementId {
        let text = &format!("{TEXT} LIMIT {}", number + 1);
        let keyspace = None;
        let (id, statement) = cache
            .prepare(state, None, Prepare { text, keyspace })
            .unwrap();
        cache.insert(id, statement);
        id
    }

    #[test]
    fn recent_statements_need_no_lookup_until_the_next_insertion() {
        let (state, cache) = (empty_cluster(), StatementCache::new(1 << 20));
        let ids = [0, 1].map(|number| prepared(&cache, &state, number));
        let mut recent = RecentStatements::default();
        let held = ids.map(|id| Arc::clone(recent.current(&cache, &state, &id).unwrap()));
        recent.release();

        // A lookup in the cache would now fail.
        cache.statements.invalidate_all();
        for (id, held) in ids.iter().zip(&held) {
            let found = recent.current(&cache, &state, id).unwrap();
            assert!(Arc::ptr_eq(found, held));
        }

        prepared(&cache, &state, 2);
        for id in ids {
            let error = recent.current(&cache, &state, &id).unwrap_err();
            assert_eq!(error, ErrorBody::unprepared(&id));
        }
    }

    #[test]
    fn recent_statements_in_use_are_not_the_first_to_be_evicted() {
        let (state, roomy) = (empty_cluster(), StatementCache::new(1 << 20));
        let ids = [0, 1, 2].map(|number| prepared(&roomy, &state, number));
        let cache = StatementCache::new(roomy.usage().0 - 1);
        let [hot, cold] = [0, 1].map(|number| prepared(&cache, &state, number));
        cache.statements.run_pending_tasks();

        let mut recent = RecentStatements::default();
        recent.current(&cache, &state, &hot).unwrap();
        cache.get(&cold).unwrap();
        for _ in 0..SAMPLED_EVERY {
            recent.release();
            recent.current(&cache, &state, &hot).unwrap();
        }

        prepared(&cache, &state, 2);
        cache.statements.run_pending_tasks();
        assert_eq!(ids.map(|id| cache.get(&id).is_some()), [true, false, true]);
    }

    #[test]
    fn recent_statements_are_bounded_and_keep_none_alive() {
        let (state, cache) = (empty_cluster(), StatementCache::new(1 << 24));
        let ids = Vec::from_iter((0..3 * EARLIER_MAX).map(|at| prepared(&cache, &state, at)));
        let mut recent = RecentStatements::default();
        for id in ids.iter().chain(&ids) {
            let cached = cache.get(id).unwrap();
            let holders = Arc::strong_count(&cached);
            assert!(Arc::ptr_eq(
                recent.current(&cache, &state, id).unwrap(),
                &cached
            ));
            recent.release();
            assert_eq!(Arc::strong_count(&cached), holders);
        }
        assert_eq!(recent.earlier.len(), EARLIER_MAX);
    }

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
