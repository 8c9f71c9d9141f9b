//! Writes: found in the newest state of the cluster, then one frame of the log.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use cql_mutation::{
    BorrowedBatch, ClusteringKey, Mutation, MutationHeader, PARTITION_END, RowBuf, RowMutation,
};
use cql_types::{CdcStream, Space, TableId, Token, WriteTime};
use futures_util::future::select;
use node_env::{Deadline, injected_bug};
use node_paxos::state_row;
use node_storage::watermark::WatermarkPin;
use node_storage::{LogPosition, WriteBatch};

use super::Replica;
use super::views::ViewWriter;
use crate::cdc::{log_token, refresh_captures, take_log_mutations};
use crate::error::ApplyError;
use crate::fallback::{ApplyOutcome, Fallback};
use crate::fencing::{Fence, FencingToken, Origin};
use crate::full_disk;
use crate::known_columns::SCHEMA_TIMEOUT;
use crate::messages::mutations::{borrow, single};
use crate::messages::write::WriteRequest;
use crate::request::Write;
use crate::truncation::tables_of;
use crate::view::{Route, ShardView};
use crate::view_updates::Applied;
use crate::write_routing::logged_bytes;

/// A change of the schema mostly arrives within this time, and then needs no read barrier.
const USUAL_LAG: Duration = Duration::from_millis(250);

/// A longer row that this node owns already moves into the memtable, which is cheaper than a copy.
const COPIED_ROW_BYTES_MAX: usize = 4 << 10;

/// The tables of a write.
#[derive(Clone, Copy)]
pub(super) enum Tables {
    Plain,
    /// Some have materialized views or global indexes.
    WithViews,
}

impl Replica {
    /// The fast path of all writes: applies mutations of this shard if that needs no wait.
    ///
    /// `encoded` has the same mutations, if the caller has encoded them for other replicas.
    ///
    /// # Errors
    /// As [`Replica::apply`], except those that return the mutations.
    #[inline]
    pub fn try_apply(
        &self,
        mutations: Vec<Mutation>,
        encoded: Option<&WriteRequest>,
        origin: Origin,
    ) -> Result<ApplyOutcome, ApplyError> {
        if let [mutation] = &mutations[..]
            && let Some(mut row) = RowMutation::of(mutation)
            && row.row().as_bytes().len() <= COPIED_ROW_BYTES_MAX
        {
            if let Some(bytes) = encoded.and_then(|request| single(request.list())) {
                row.reuse_encoding(bytes);
            }
            if let Some(position) = self.try_apply_row(&row, &origin)? {
                return Ok(ApplyOutcome::Applied(position));
            }
        } else if let Some(request) = encoded
            && let Some(position) = self.try_apply_request(&mutations, request, &origin)?
        {
            return Ok(ApplyOutcome::Applied(position));
        }
        self.try_apply_owned(mutations, origin)
    }

    /// Applies the bytes of this node's own request, unless its mutations show that a view of them
    /// would be declined, or that moving their rows is cheaper.
    #[inline(never)]
    fn try_apply_request(
        &self,
        mutations: &[Mutation],
        request: &WriteRequest,
        origin: &Origin,
    ) -> Result<Option<LogPosition>, ApplyError> {
        let is_copied = |(key, row): &(ClusteringKey, RowBuf)| {
            row.as_bytes().len() <= COPIED_ROW_BYTES_MAX && key.as_bytes() != PARTITION_END
        };
        let view = self.state();
        let is_plain =
            |one: &Mutation| one.update.rows.iter().all(is_copied) && !view.has_views(one.table);
        if !mutations.iter().all(is_plain) {
            return Ok(None);
        }
        let Some(batch) = borrow(request.list()) else {
            return Ok(None);
        };
        debug_assert_eq!(batch.to_mutations(), mutations);
        self.try_apply_borrowed(&batch, origin)
    }

    /// Applies a mutation of one row from its view. Returns `None`, and changes nothing, for all that
    /// is not ordinary, such as views, a moved tablet, another fence or a full disk. The owned
    /// mutation then gets its wait or its error from `try_apply_owned`.
    pub(crate) fn try_apply_row(
        &self,
        mutation: &RowMutation<'_>,
        origin: &Origin,
    ) -> Result<Option<LogPosition>, ApplyError> {
        let (view, rows) = (self.state(), std::slice::from_ref(mutation));
        match self.ordinary_space(&view, mutation.header(), rows, origin) {
            Some(space) => Ok(self.store.try_apply_row(space, mutation, origin.assigned)?),
            None => Ok(None),
        }
    }

    /// As [`Replica::try_apply_row`], for borrowed mutations, which become one frame.
    pub(crate) fn try_apply_borrowed(
        &self,
        batch: &BorrowedBatch<'_>,
        origin: &Origin,
    ) -> Result<Option<LogPosition>, ApplyError> {
        let view = self.state();
        let spaces: Option<Vec<Space>> = batch
            .mutations()
            .map(|one| self.ordinary_space(&view, one.header(), one.rows(), origin))
            .collect();
        match spaces {
            Some(spaces) => Ok(self
                .store
                .try_apply_borrowed(&spaces, batch, origin.assigned)?),
            None => Ok(None),
        }
    }

    /// The space for the rows of one mutation, if nothing keeps them from the fast path.
    #[inline]
    fn ordinary_space(
        &self,
        view: &ShardView,
        header: &MutationHeader<'_>,
        rows: &[RowMutation<'_>],
        origin: &Origin,
    ) -> Option<Space> {
        if !self.store.fast_paths().is_enabled() {
            return None;
        }
        let MutationHeader { table, token, .. } = *header;
        let route = view.route(table)?;
        let is_ordinary = route.owner(token) == Some(self.shard)
            && !route.is_frozen()
            && route.views().is_empty()
            && route.cdc_log().is_none()
            && !self.pending_tablets.borrow().any_pending()
            && !self.store.disk().is_full()
            && match origin.fencing_token {
                FencingToken::Local => route.is_local(token),
                FencingToken::Planned(time) => route.takes_planned(time) && route.is_local(token),
                FencingToken::Fenced(Fence {
                    version,
                    truncation,
                }) => {
                    version >= view.topology.fence_version
                        && truncation.is_none_or(|known| known == route.truncation())
                        && rows.iter().all(|row| route.knows_row(row))
                }
            };
        if !is_ordinary {
            return None;
        }
        debug_assert!(
            rows.iter()
                .all(|row| view.knows_columns(&[row.to_mutation()])),
            "a write has a column or field that this node has not applied"
        );
        route.space(token)
    }

    /// As [`Replica::try_apply`], for mutations of any shape.
    #[inline(never)]
    pub(crate) fn try_apply_owned(
        &self,
        mutations: Vec<Mutation>,
        origin: Origin,
    ) -> Result<ApplyOutcome, ApplyError> {
        if !self.store.fast_paths().is_enabled() {
            return Ok(ApplyOutcome::Declined(mutations, Fallback::Disabled));
        }
        if !self.can_admit(&mutations) {
            return Ok(ApplyOutcome::Declined(mutations, Fallback::NotAdmitted));
        }
        match self.apply(mutations, origin) {
            Ok(position) => Ok(ApplyOutcome::Applied(position)),
            Err(ApplyError::Moved(back)) => Ok(ApplyOutcome::Declined(back, Fallback::TabletMoved)),
            Err(ApplyError::MustWait(back)) => {
                Ok(ApplyOutcome::Declined(back, Fallback::WriteMustWait))
            }
            Err(error) => Err(error),
        }
    }

    /// Applies mutations of this shard in one poll, as one frame of the log.
    ///
    /// # Errors
    /// [`ApplyError`]; nothing was applied. After [`ApplyError::MustWait`] it takes [`Replica::write`].
    pub fn apply(
        &self,
        mut mutations: Vec<Mutation>,
        origin: Origin,
    ) -> Result<LogPosition, ApplyError> {
        let view = self.state();
        if matches!(origin.fencing_token, FencingToken::Planned(_)) {
            refresh_captures(&view, &self.clock, &mut mutations);
        }
        // A quorum must have a change record in the same partition, or a read could miss it.
        let lacks_log_partition = |one: &Mutation| {
            let capture = one.update.capture.as_ref();
            capture.is_some_and(|capture| capture.token.is_some())
                && self.chosen_log_token(&view, one).is_none()
        };
        match self.check(&view, &mut mutations, &origin)? {
            _ if mutations.iter().any(lacks_log_partition) => Err(ApplyError::Stale),
            _ if origin.fencing_token.is_replicated() && !view.knows_columns(&mutations) => {
                Err(ApplyError::MustWait(mutations))
            }
            Tables::Plain => self.append(&view, mutations, origin.assigned),
            Tables::WithViews => ViewWriter::new(self, origin).apply_now(&view, mutations),
        }
    }

    /// Whether a write may be appended in this state. If it has moved, the error takes its mutations.
    #[inline]
    pub(super) fn check(
        &self,
        view: &ShardView,
        mutations: &mut Vec<Mutation>,
        origin: &Origin,
    ) -> Result<Tables, ApplyError> {
        let fencing_token = origin.fencing_token;
        // First: a write that has moved is sent again under a newer state.
        if let FencingToken::Planned(time) = fencing_token
            && time != view.time()
        {
            if let Some(table) = view.first_replaced(tables_of(mutations), time) {
                return Err(ApplyError::NoTable(table));
            }
            if view.is_any_fenced(tables_of(mutations), time) {
                return Err(ApplyError::StandbyChanged);
            }
        }
        let Some((tables, is_frozen)) = self.holds(view, mutations, fencing_token) else {
            return Err(ApplyError::Moved(std::mem::take(mutations)));
        };
        if is_frozen && !origin.is_repair || !view.permits(fencing_token, tables_of(mutations)) {
            return Err(ApplyError::Stale);
        }
        if self.store.disk().is_full() {
            full_disk::check(&self.store, mutations)?;
        }
        Ok(tables)
    }

    /// Appends mutations as one frame. The caller has checked that this shard owns them, and has had them admitted.
    ///
    /// # Errors
    /// Storage refuses them.
    #[inline]
    pub fn append(
        &self,
        view: &ShardView,
        mutations: Vec<Mutation>,
        assigned: Option<WriteTime>,
    ) -> Result<LogPosition, ApplyError> {
        debug_assert!(
            view.knows_columns(&mutations),
            "a write has a column or field that this node has not applied"
        );
        let captured = mutations.iter().filter(|one| one.update.capture.is_some());
        let mut batch = WriteBatch {
            mutations: Vec::with_capacity(mutations.len() + captured.count()),
            assigned,
        };
        let mut has_paxos_state = false;
        for mut mutation in mutations {
            let route = view.route(mutation.table);
            let place = route.and_then(|route| Some((route.space(mutation.token)?, route)));
            let (space, route) = place.ok_or(ApplyError::NoTable(mutation.table))?;
            let state = state_row::take(&mut mutation.update);
            if mutation.update.capture.is_some() {
                self.add_change_records(view, &route, &mut mutation, &mut batch)?;
            }
            match state {
                None => batch.mutations.push((space, mutation)),
                Some(state) => {
                    has_paxos_state = true;
                    self.add_with_state(space, mutation, state, &mut batch);
                }
            }
        }
        let mut later = Vec::new();
        if injected_bug!(self.store.bugs(), CdcLogInOwnFrame) {
            let is_record =
                |(_, one): &mut (Space, Mutation)| one.partitioner == cql_types::Partitioner::CDC;
            later.extend(batch.mutations.extract_if(.., is_record));
        }
        let position = self.store.apply(batch)?;
        if !later.is_empty() {
            self.store.apply(WriteBatch {
                mutations: later,
                assigned,
            })?;
        }
        if has_paxos_state && !injected_bug!(self.store.bugs(), SkipPaxosSync) {
            // A commit too: once a majority has it, the next proposal replaces the only other copy of its value.
            self.store.require_sync(position);
        }
        Ok(position)
    }

    /// The token that a coordinator has chosen for the change records of a write, if this shard serves it.
    fn chosen_log_token(&self, view: &ShardView, write: &Mutation) -> Option<Token> {
        let token = write.update.capture.as_ref()?.token?;
        let pending_tablets = self.pending_tablets.borrow();
        let is_served = view
            .route(write.table)
            .is_none_or(|route| route.owner(token) == Some(self.shard))
            && (!pending_tablets.any_pending()
                || pending_tablets.holds(write.table, token, self.address(view)));
        (is_served && CdcStream::of(token) == CdcStream::of(write.token)).then_some(token)
    }

    /// Takes the capture out of a write, and adds its change records to the batch.
    #[inline(never)]
    fn add_change_records(
        &self,
        view: &ShardView,
        route: &Route,
        write: &mut Mutation,
        batch: &mut WriteBatch,
    ) -> Result<(), ApplyError> {
        let own = || log_token(write.token, route.tablet(write.token).last_token);
        let token = self.chosen_log_token(view, write).unwrap_or_else(own);
        for record in take_log_mutations(route, write, token) {
            let space = view.space(record.table, token);
            batch
                .mutations
                .push((space.ok_or(ApplyError::NoTable(record.table))?, record));
        }
        Ok(())
    }

    /// Adds a mutation to a batch, and its Paxos state row in the companion space.
    #[inline(never)]
    fn add_with_state(
        &self,
        space: Space,
        mut mutation: Mutation,
        state: RowBuf,
        batch: &mut WriteBatch,
    ) {
        match state_row::undecided_change(state.as_ref()) {
            Some((ballot, true)) => {
                self.undecided
                    .add(mutation.table, mutation.key.clone(), ballot)
            }
            Some((ballot, false)) => self.undecided.remove(mutation.table, &mutation.key, ballot),
            None => {}
        }
        if !mutation.update.is_empty() {
            let update = std::mem::take(&mut mutation.update);
            batch.mutations.reserve(2);
            batch.mutations.push((
                space,
                Mutation {
                    update,
                    key: mutation.key.clone(),
                    ..mutation
                },
            ));
        }
        mutation.update.rows.reserve_exact(1);
        mutation.update.rows.push((ClusteringKey::new(&[]), state));
        batch.mutations.push((space.companion(), mutation));
    }

    /// `None` unless this shard owns all of these partitions and serves them, and a write without a fence needs no other node.
    /// It also tells whether one of their tables is frozen.
    pub(super) fn holds(
        &self,
        view: &ShardView,
        mutations: &[Mutation],
        fencing_token: FencingToken,
    ) -> Option<(Tables, bool)> {
        let pending_tablets = self.pending_tablets.borrow();
        let (mut tables, mut is_frozen) = (Tables::Plain, false);
        let holds = mutations.iter().all(|Mutation { table, token, .. }| {
            // Without a route the table is gone, which is found out next.
            let is_here = view.route(*table).is_none_or(|route| {
                if !route.views().is_empty() {
                    tables = Tables::WithViews;
                }
                is_frozen |= route.is_frozen();
                route.owner(*token) == Some(self.shard)
                    && (fencing_token.is_replicated() || route.is_local(*token))
            });
            is_here
                && (!pending_tablets.any_pending()
                    || pending_tablets.holds(*table, *token, self.address(view)))
        });
        holds.then_some((tables, is_frozen))
    }

    /// Whether a write of these mutations need not wait.
    fn can_admit(&self, mutations: &[Mutation]) -> bool {
        !self.pending_tablets.borrow().any_pending()
            && self.store.can_admit(logged_bytes(mutations))
    }

    /// Applies mutations as soon as storage admits them and their tablets have arrived.
    ///
    /// # Errors
    /// As [`Replica::apply`], and when storage is full or overloaded; nothing was applied, except some pieces of a large
    /// deletion in a table with views, if the write has no consistency level.
    ///
    /// # Cancel safety
    /// As after an error.
    pub async fn write(
        &self,
        mutations: Vec<Mutation>,
        origin: Origin,
    ) -> Result<Applied, ApplyError> {
        if origin.fencing_token.is_replicated() {
            self.await_columns(&mutations).await?;
        }
        self.store.admit(logged_bytes(&mutations)).await?;
        self.await_tablets(&mutations).await;
        match self.apply(mutations, origin) {
            Err(ApplyError::MustWait(mutations)) => {
                Box::pin(ViewWriter::new(self, origin).write(mutations)).await
            }
            applied => Ok(Applied {
                position: applied?,
                ticket: None,
            }),
        }
    }

    /// Waits until this node [knows the columns](ShardView::knows_columns) of mutations from another node.
    ///
    /// # Errors
    /// It does not soon: it is cut off from group 0, or that has no quorum.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn await_columns(&self, mutations: &[Mutation]) -> Result<(), ApplyError> {
        if self.state().knows_columns(mutations) {
            return Ok(());
        }
        let unknown = || {
            let (view, all) = (self.state(), mutations.iter());
            let unknown = all.filter(|one| !view.knows_columns_of(one.table, &one.update));
            unknown.map(|one| one.table).collect()
        };
        Box::pin(self.await_known(&unknown)).await
    }

    /// Waits until no table is left in which a write has `unknown` columns.
    pub(super) async fn await_known(
        &self,
        unknown: &dyn Fn() -> BTreeSet<TableId>,
    ) -> Result<(), ApplyError> {
        let mut states = self.states.borrow().clone();
        let applied = pin!(async {
            while !unknown().is_empty() {
                states.changed().await;
            }
        });
        let orphaned = pin!(async {
            tokio::time::sleep(USUAL_LAG).await;
            if !self.orphans.find(unknown).await {
                std::future::pending::<()>().await;
            }
        });
        let known = Deadline::after(SCHEMA_TIMEOUT).run(select(applied, orphaned));
        known.await.map(drop).map_err(|_| ApplyError::UnknownColumn)
    }

    /// Waits until the tablets of these partitions have arrived, unless one belongs to another shard.
    pub(super) async fn await_tablets(&self, mutations: &[Mutation]) {
        loop {
            let arrived = self.arrived.notified();
            if !self.awaits(mutations) {
                return;
            }
            arrived.await;
        }
    }

    /// Whether this shard owns all of these partitions, and some are on their way.
    fn awaits(&self, mutations: &[Mutation]) -> bool {
        let view = self.state();
        let pending_tablets = self.pending_tablets.borrow();
        let is_here = |one: &Mutation| view.owner(one.table, one.token) == Some(self.shard);
        let is_served =
            |one: &Mutation| pending_tablets.holds(one.table, one.token, self.address(&view));
        mutations.iter().all(is_here) && !mutations.iter().all(is_served)
    }

    /// Keeps tombstones that are younger than these mutations until the pins are dropped: a caller that may bring the
    /// mutations again holds them.
    #[must_use]
    pub fn pin_tombstones(&self, mutations: &[Mutation]) -> Vec<WatermarkPin> {
        let view = self.state();
        let mut oldest: BTreeMap<Space, WriteTime> = BTreeMap::new();
        for mutation in mutations {
            let space = view.space(mutation.table, mutation.token);
            if let (Some(space), Some(time)) = (space, mutation.update.min_timestamp()) {
                let oldest = oldest.entry(space).or_insert(time);
                *oldest = time.min(*oldest);
            }
        }
        let pins = oldest.into_iter();
        pins.map(|(space, time)| self.store.pin_watermark(space, time))
            .collect()
    }

    /// As [`Replica::write`], until it is durable and its views have it.
    pub(super) async fn write_durable(&self, write: Write) -> Result<(), ApplyError> {
        let applied = self.write(write.mutations, write.origin).await?;
        self.store
            .durable(applied.position)
            .await
            .map_err(ApplyError::Log)?;
        applied.await_views(Deadline::never()).await
    }
}
