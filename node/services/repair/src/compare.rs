//! Makes one chunk equal on the replicas of a session.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use cql_types::{HostId, Token};
use futures_util::future::join_all;
use node_env::{InjectionPoint, Stopwatch};
use node_storage::RepairChunk;
use serde::de::DeserializeOwned;
use serde_bytes::ByteBuf;

use crate::client::SessionClient;
use crate::error::RepairError;
use crate::exchange::{Differences, Write};
use crate::message::{
    Cursor, Fold, Open, Read, RelayedWrite, Selection, Source, Step, Summary, decode_hashes,
    encode_hashes,
};
use crate::sketch::{self, CELL_BYTES, LAYERS_MAX, cell_count};

pub(crate) const BEFORE_WRITE: InjectionPoint = InjectionPoint::new(
    "repair_before_write",
    "the coordinator of a repair has fetched rows that differ, and is about to send them",
);

/// About the most bytes of mutations in one request.
const APPLY_BYTES: usize = 256 << 10;

/// What has come of a chunk.
pub(crate) struct ChunkOutcome {
    pub(crate) next: Option<Cursor>,
    /// Mutations sent, over all replicas.
    pub(crate) written: u64,
    /// How long it has kept a replica busy.
    pub(crate) busy: Duration,
}

pub(crate) struct Comparison<'c> {
    client: &'c SessionClient<'c>,
    /// The others are compared with the first, which is this node if it is a replica.
    hosts: &'c [HostId],
    /// The same, cut into those that get their rows together. Several get them through the first.
    groups: Vec<&'c [HostId]>,
    fold: Option<Fold>,
    /// Whether only the first replica must get what it lacks.
    is_restore: bool,
    is_urgent: bool,
    /// For each replica, the size of its difference in the last chunk that had one.
    expected: Vec<Cell<usize>>,
    last_deleted: Cell<Option<Token>>,
}

/// How the replicas differ in the chunk that they have read.
struct Compared {
    next: Option<Cursor>,
    /// For each replica, the hashes that either it or the first has, but not both.
    by_replica: Vec<BTreeSet<u64>>,
    fold: Option<Fold>,
    /// How long the slowest one has read, and the time since.
    reading: Duration,
    watch: Stopwatch,
}

impl Compared {
    fn outcome(self, written: u64) -> ChunkOutcome {
        ChunkOutcome {
            next: self.next,
            written,
            busy: self.reading.saturating_add(self.watch.elapsed()),
        }
    }
}

impl<'c> Comparison<'c> {
    /// Neighbours among the `hosts` get their rows through one relay if they are `together`.
    pub(crate) fn new(
        client: &'c SessionClient<'c>,
        hosts: &'c [HostId],
        together: impl Fn(HostId, HostId) -> bool,
        fold: Option<Fold>,
        open: &Open,
    ) -> Self {
        Self {
            client,
            hosts,
            groups: hosts.chunk_by(|a, b| together(*a, *b)).collect(),
            fold,
            is_restore: open.restores,
            is_urgent: open.is_urgent,
            last_deleted: Cell::new(None),
            expected: vec![Cell::new(0); hosts.len()],
        }
    }

    /// Makes a chunk of rows equal.
    pub(crate) async fn repair_chunk(&self, read: Read) -> Result<ChunkOutcome, RepairError> {
        let mut compared = self.compare(read).await?;
        let by_replica = std::mem::take(&mut compared.by_replica);
        let (fold, mut written) = (compared.fold.take(), 0);
        if fold.is_some() || by_replica.iter().any(|hashes| !hashes.is_empty()) {
            let differences = self.fetch_differing(by_replica, fold).await?;
            written = self.write(differences).await?;
        }
        Ok(compared.outcome(written))
    }

    /// Compares a chunk of changes, and returns the rows of those that some replica lacks. It may have
    /// had them before its mark, or in other entries, so only the whole rows can tell.
    pub(crate) async fn find_changed_rows(
        &self,
        read: Read,
    ) -> Result<(ChunkOutcome, BTreeSet<Cursor>), RepairError> {
        let compared = self.compare(read).await?;
        let found = self.fetch_once::<Cursor>(&compared.by_replica, Step::ChangedRows);
        let rows = found.await?.into_iter().flatten().map(|(_, row)| row);
        Ok((compared.outcome(0), rows.collect()))
    }

    async fn read(&self, read: Read) -> Result<Vec<Summary>, RepairError> {
        if !matches!(read.selection, Selection::Rows(_)) {
            return self.client.call_all(self.hosts, Step::Read(read)).await;
        }
        // The keys of narrow rows are most of their bytes.
        let reading = self
            .groups
            .iter()
            .map(|group| self.read_group(group, &read));
        let groups: Result<Vec<_>, _> = join_all(reading).await.into_iter().collect();
        Ok(groups?.concat())
    }

    async fn read_group(&self, group: &[HostId], read: &Read) -> Result<Vec<Summary>, RepairError> {
        let read = read.clone();
        if group.len() == 1 {
            self.client.call_all(group, Step::Read(read)).await
        } else {
            let step = |hosts| Step::RelayRead(hosts, read);
            self.client.relay(group, step).await
        }
    }

    async fn compare(&self, read: Read) -> Result<Compared, RepairError> {
        // A fold needs the merged row of all replicas, which it takes from no earlier session.
        let (from, may_fold) = (read.from.clone(), read.selection == Selection::All);
        let mut summaries = self.read(read).await?;
        let (reading, watch) = (
            summaries
                .iter()
                .map(|one| one.busy)
                .max()
                .unwrap_or_default(),
            Stopwatch::start(),
        );
        // The chunk ends where the shortest one does. Any later cursor would skip rows that some
        // replica has not read.
        let next = summaries.iter().filter_map(|one| one.next.clone()).min();
        if next.as_ref().is_some_and(|next| *next <= from) {
            return Err(RepairError::BadResponse("its cursor makes no progress"));
        }
        let splits_row = next
            .clone()
            .is_some_and(|next| RepairChunk::splits_row(&next.into()));
        let fold = self.fold.clone().filter(|_| may_fold && !splits_row);
        // For a fold, this also proves that no replica had restarted, and begun new totals, when the last one was read.
        if fold.is_some() || summaries.iter().any(|one| one.next != next) {
            summaries = self
                .client
                .call_all(self.hosts, Step::Shorten(next.clone()))
                .await?;
        }
        let Some((&reference, ours)) = self.hosts.first().zip(summaries.first()) else {
            unreachable!("a session has no replicas")
        };
        let replicas = self.hosts.iter().zip(&summaries).zip(&self.expected);
        let differences = replicas.map(|((host, theirs), expected)| {
            self.difference([reference, *host], [ours, theirs], expected)
        });
        let by_replica = join_all(differences)
            .await
            .into_iter()
            .collect::<Result<Vec<_>, _>>()?;
        Ok(Compared {
            next,
            by_replica,
            fold,
            reading,
            watch,
        })
    }

    /// The hashes that exactly one of two replicas has.
    async fn difference(
        &self,
        pair: [HostId; 2],
        [ours, theirs]: [&Summary; 2],
        expected: &Cell<usize>,
    ) -> Result<BTreeSet<u64>, RepairError> {
        if (ours.count, ours.digest) == (theirs.count, theirs.digest) {
            return Ok(BTreeSet::new());
        }
        let node = &self.client.local.node;
        let cells = expected
            .get()
            .max(ours.count.abs_diff(theirs.count))
            .max(8)
            .saturating_mul(3)
            / 2;
        let (mut sketches, mut fetched) = ([Vec::new(), Vec::new()], 0);
        let is_shorter_than_hashes =
            |layers: &u8| cell_count(*layers) * CELL_BYTES / size_of::<u64>() < theirs.count;
        for layers in (1..=LAYERS_MAX)
            .skip_while(|layers| cell_count(*layers) < cells)
            .take_while(is_shorter_than_hashes)
        {
            let more: Vec<ByteBuf> = self
                .client
                .call_all(&pair, Step::Sketch(fetched, layers))
                .await?;
            sketches
                .iter_mut()
                .zip(more)
                .for_each(|(sketch, more)| sketch.extend_from_slice(&more));
            let [a, b] = sketches.clone();
            if let Some(found) = node
                .offload(self.is_urgent, "decode a sketch", move || {
                    sketch::difference(&a, &b)
                })
                .await?
            {
                expected.set(found.len());
                return Ok(found);
            }
            fetched = layers;
        }
        let lists: Vec<ByteBuf> = self.client.call_all(&pair, Step::Hashes).await?;
        let compare = move || {
            lists.iter().fold(BTreeSet::new(), |found, list| {
                &found ^ &decode_hashes(list).collect()
            })
        };
        Ok(node
            .offload(self.is_urgent, "compare hashes", compare)
            .await
            .inspect(|found| expected.set(found.len()))?)
    }

    /// Asks for each differing hash the first replica that has it, and so one of this data center if
    /// there is any. Returns what the reference has, and the rest.
    async fn fetch_once<T: DeserializeOwned>(
        &self,
        by_replica: &[BTreeSet<u64>],
        step: fn(ByteBuf) -> Step,
    ) -> Result<[Vec<(u64, T)>; 2], RepairError> {
        let mut missing = BTreeSet::from_iter(by_replica.iter().flatten().copied());
        let (mut of_reference, mut of_others) = (Vec::new(), Vec::new());
        for (position, (host, differing)) in self.hosts.iter().zip(by_replica).enumerate() {
            let is_reference = position == 0;
            let wanted = encode_hashes(
                missing
                    .iter()
                    .copied()
                    .filter(|hash| is_reference || differing.contains(hash)),
            );
            if !wanted.is_empty() {
                let mut found: Vec<(u64, T)> = self.client.call(*host, step(wanted)).await?;
                found.retain(|(hash, _)| missing.remove(hash));
                if is_reference {
                    &mut of_reference
                } else {
                    &mut of_others
                }
                .append(&mut found);
            }
        }
        // Continuing without a fragment would record a repair after which the replicas still
        // differ.
        if !missing.is_empty() {
            return Err(RepairError::BadResponse(
                "it lacks a row that it has hashed",
            ));
        }
        Ok([of_reference, of_others])
    }

    async fn fetch_differing(
        &self,
        by_replica: Vec<BTreeSet<u64>>,
        fold: Option<Fold>,
    ) -> Result<Differences, RepairError> {
        let [of_reference, of_others] = self.fetch_once(&by_replica, Step::Fetch).await?;
        let counters = match fold.zip(self.hosts.first()) {
            Some((fold, reference)) => Some((
                fold.clone().into(),
                self.client
                    .call(*reference, Step::FetchCounters(fold))
                    .await?,
            )),
            None => None,
        };
        Ok(Differences {
            by_replica,
            of_reference,
            of_others,
            counters,
        })
    }

    /// Returns how many mutations it has sent, over all replicas.
    async fn write(&self, differences: Differences) -> Result<u64, RepairError> {
        let env = &self.client.local.node.env;
        assert_eq!(
            differences.by_replica.len(),
            self.hosts.len(),
            "a replica is left out of the writes of a chunk"
        );
        let deleted = self.last_deleted.get();
        let (writes, deleted) = self
            .client
            .local
            .node
            .offload(self.is_urgent, "merge rows for repair", move || {
                differences.into_writes(deleted)
            })
            .await??;
        self.last_deleted.set(deleted);
        if !writes.is_empty() {
            env.injections.pass(BEFORE_WRITE).await?;
        }
        let (mut sending, mut first) = (Vec::new(), 0);
        for group in &self.groups {
            sending.push(self.write_group(group, first, &writes));
            first += group.len();
        }
        let mut sent = join_all(sending).await;
        // A restore records no repair time, so a source that refuses writes, as on a full disk, need not hold it up.
        if self.is_restore {
            sent.truncate(1);
        }
        let sent: Result<(), _> = sent.into_iter().collect();
        sent.map(|()| writes.iter().map(|one| one.lacking.len() as u64).sum())
    }

    /// Sends the replicas from the position `first` on what they lack.
    async fn write_group(
        &self,
        group: &[HostId],
        first: usize,
        writes: &[Write],
    ) -> Result<(), RepairError> {
        let positions = first..first + group.len();
        let is_lacked = |one: &&Write| one.lacking.iter().any(|at| positions.contains(at));
        let mut writes = writes.iter().filter(is_lacked).peekable();
        while writes.peek().is_some() {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            while let Some(one) = writes.next_if(|_| bytes < APPLY_BYTES) {
                bytes += one.mutation.len();
                batch.push(one);
            }
            if let [host] = group {
                let mutations = batch.iter().map(|one| one.mutation.clone()).collect();
                let step = Step::Apply(mutations);
                self.client.call::<()>(*host, step).await?;
            } else {
                let batch = batch.iter().map(|one| relayed(one, &positions)).collect();
                let step = |hosts| Step::RelayWrites(hosts, batch);
                self.client.relay::<()>(group, step).await?;
            }
        }
        Ok(())
    }
}

/// A write for the replicas at some positions. If one of them has its mutation, only the hash travels.
fn relayed(write: &Write, positions: &Range<usize>) -> RelayedWrite {
    let (lacking, holding): (Vec<usize>, Vec<usize>) =
        (0..positions.len()).partition(|at| write.lacking.contains(&(positions.start + at)));
    let source = match holding.first().zip(write.hash) {
        Some((holder, hash)) => Source::Held(*holder, hash),
        None => Source::Bytes(write.mutation.clone()),
    };
    RelayedWrite(source, lacking)
}
