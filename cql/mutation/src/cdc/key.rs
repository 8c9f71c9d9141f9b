//! The time UUIDs of a log: those of changes, and those of list elements.

use std::ops::RangeInclusive;

use cql_types::{
    BoundKind, ClusteringDecoder, ComponentOrder, CqlType, Seconds, Uuid, WriteTime,
    encode_clustering, encode_clustering_prefix, timeuuid_from, timeuuid_from_order,
    timeuuid_micros, timeuuid_order,
};

use crate::clustering::ClusteringKey;
use crate::collection::{LIST_MIDDLE, put_len, put_part};
use crate::row::ComplexRef;

static CLUSTERING: [(CqlType, ComponentOrder); 2] = [
    (CqlType::TimeUuid, ComponentOrder::Asc),
    (CqlType::Int, ComponentOrder::Asc),
];

/// The write times that the 60 bits of a time UUID hold, from the year 1582 to 5236.
pub(super) const TIMES: RangeInclusive<WriteTime> =
    WriteTime(-12_219_292_800_000_000)..=WriteTime(103_072_857_660_684_697);

const TICKS_MAX: u64 = (1 << 60) - 1;
const VERSION_1: u64 = 1 << 60;

/// The list position that a time UUID with no ticks stands for.
const LIST_OFFSET: u64 = LIST_MIDDLE - (1 << 59);

/// The bits of a write's ID that tell the partitions of one transaction apart.
const PARTITION_BITS: u64 = 0xffff;

/// A place in the order of a feed. All changes of one transaction have the same one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeedKey {
    /// The write time or, for a write that came late, the time of its copy.
    pub time: WriteTime,
    /// The order among the writes of one microsecond.
    pub(super) order: u64,
}

impl FeedKey {
    /// The place behind all changes up to a time.
    #[must_use]
    pub fn after(time: WriteTime) -> Self {
        Self {
            time: time.clamp(*TIMES.start(), *TIMES.end()),
            order: u64::MAX,
        }
    }

    pub(super) fn of(time: &Uuid) -> Self {
        let Some(micros) = timeuuid_micros(time) else {
            unreachable!("{time} was checked to be a time UUID")
        };
        Self {
            time: WriteTime(micros),
            order: timeuuid_order(time).1 | PARTITION_BITS,
        }
    }

    /// The clustering position behind its change records.
    #[must_use]
    pub fn end(self) -> ClusteringKey {
        bound(&self.uuid(self.order), BoundKind::EndInclusive)
    }

    /// The clustering position before its change records.
    pub(super) fn start(self) -> ClusteringKey {
        let first = self.uuid(self.order & !PARTITION_BITS);
        bound(&first, BoundKind::StartInclusive)
    }

    fn uuid(self, order: u64) -> Uuid {
        timeuuid_from_order((timeuuid_order(&change_time(self.time, 0)).0, order))
    }
}

/// The `cdc$time` of a write with this ID.
pub(super) fn change_time(time: WriteTime, id: u64) -> Uuid {
    let [high, low, node @ ..] = id.to_be_bytes();
    timeuuid_from(time.0, node, u16::from_be_bytes([high, low]))
}

pub(super) fn clustering(time: &Uuid, number: i32) -> ClusteringKey {
    let mut key = Vec::with_capacity(24);
    let values: [&[u8]; 2] = [time.as_bytes(), &number.to_be_bytes()];
    match encode_clustering(&CLUSTERING, &values, &mut key) {
        Ok(()) => key.into(),
        Err(error) => unreachable!("{time} is no clustering of a log: {error}"),
    }
}

pub(super) fn bound(time: &Uuid, kind: BoundKind) -> ClusteringKey {
    let mut prefix = Vec::with_capacity(24);
    match encode_clustering_prefix(&CLUSTERING, &[time.as_bytes()], &mut prefix) {
        Ok(()) => ClusteringKey::bound(&prefix, kind),
        Err(error) => unreachable!("{time} is no clustering prefix of a log: {error}"),
    }
}

/// The values of a clustering key, or of a position next to one.
pub(super) fn split_clustering(position: &[u8]) -> Option<(Uuid, i32)> {
    let mut decoder = ClusteringDecoder::new(&CLUSTERING, position);
    let mut values = Vec::with_capacity(20);
    for _ in &CLUSTERING {
        decoder.next_into(&mut values).ok()?;
    }
    let (time, number) = values.split_first_chunk()?;
    let time = Some(Uuid::from_bytes(*time)).filter(|time| time.get_version_num() == 1)?;
    Some((time, i32::from_be_bytes(number.try_into().ok()?)))
}

/// The key under which a log shows the list element with this path. Keys have the order of their paths.
#[must_use]
pub fn list_key(path: [u8; 16]) -> Uuid {
    let (position, rest) = Uuid::from_bytes(path).as_u64_pair();
    let ticks = position.saturating_sub(LIST_OFFSET).min(TICKS_MAX);
    timeuuid_from_order((VERSION_1 | ticks, rest))
}

/// Appends the list of the [keys](list_key) of a list's live elements, and returns whether it has any.
pub fn assemble_list_keys(list: &ComplexRef<'_>, now: Seconds, out: &mut Vec<u8>) -> bool {
    let live = list.elements().filter(|(_, cell)| cell.is_live(now));
    let keys = Vec::from_iter(live.filter_map(|(path, _)| path.try_into().ok().map(list_key)));
    put_len(out, keys.len());
    keys.iter().for_each(|key| put_part(out, key.as_bytes()));
    !keys.is_empty()
}

/// The inverse of [`list_key`].
#[must_use]
pub fn list_path(key: &Uuid) -> [u8; 16] {
    let (ticks, rest) = timeuuid_order(key);
    Uuid::from_u64_pair((ticks & TICKS_MAX) + LIST_OFFSET, rest).into_bytes()
}
