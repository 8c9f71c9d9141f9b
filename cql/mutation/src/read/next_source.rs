//! Selects the source with the next row in read order.

use std::cmp::Ordering;

use super::{Order, RowSource, SourceEnd};
use crate::clustering::ClusteringKey;

/// The source that stands on the first row in reading order.
#[derive(Clone, Copy)]
pub(super) struct NextSource {
    pub(super) index: usize,
    /// Whether another source has the same row.
    pub(super) is_shared: bool,
    /// Whether no other source has a row left.
    pub(super) is_alone: bool,
}

impl NextSource {
    /// The key of the row.
    pub(super) fn key<S: RowSource>(self, sources: &[S]) -> ClusteringKey {
        match sources.get(self.index).and_then(RowSource::current) {
            Some((key, _)) => ClusteringKey::new(key),
            None => unreachable!("source {} has no row", self.index),
        }
    }
}

/// The next thing of the sources.
pub(super) enum Head<'s> {
    Row(NextSource),
    /// A source ended early, behind this row; all others are behind it too.
    Cut(&'s [u8]),
    Nothing,
}

pub(super) fn first_source<S: RowSource>(sources: &[S], order: Order) -> Head<'_> {
    let mut best: Option<(NextSource, &[u8])> = None;
    for (index, source) in sources.iter().enumerate() {
        let Some((key, _)) = source.current() else {
            match source.end() {
                SourceEnd::Complete => continue,
                SourceEnd::Cut(last) => return Head::Cut(last),
            }
        };
        let Some((first, found)) = &mut best else {
            best = Some((
                NextSource {
                    index,
                    is_shared: false,
                    is_alone: true,
                },
                key,
            ));
            continue;
        };
        first.is_alone = false;
        let compared = match order {
            Order::Forward => key.cmp(found),
            Order::Reverse => (*found).cmp(key),
        };
        match compared {
            Ordering::Less => {
                best = Some((
                    NextSource {
                        index,
                        is_shared: false,
                        is_alone: false,
                    },
                    key,
                ))
            }
            Ordering::Equal => first.is_shared = true,
            Ordering::Greater => {}
        }
    }
    best.map_or(Head::Nothing, |(first, _)| Head::Row(first))
}
