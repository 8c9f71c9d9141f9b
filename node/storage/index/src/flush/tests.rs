//! How concurrent merges move a mark, and when a merge is full.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_schema::{Analysis, Case, ColumnId, Index, IndexClass, IndexTarget, OptionMap, Table};
use cql_types::{CqlType, Space, Token};
use node_env::InjectedBugs;
use node_layout::key::{SpaceToken, first_key};

use super::{KEYS_BYTES_MAX, PostingsBuffer};
use crate::catalog::{IndexBudget, IndexCatalog};
use crate::layout::IndexId;
use crate::mark::Mark;

const ID: IndexId = IndexId {
    space: Space(1025),
    number: 0,
};

fn key(token: i64) -> Vec<u8> {
    first_key(SpaceToken::new(ID.space, Token(token)))
}

fn finish(mut merge: PostingsBuffer) {
    merge.merge_concurrent_marks();
    merge.publish();
}

/// A catalog whose index is built from token 0 on, and has its mark at the start.
fn built_ahead() -> Arc<IndexCatalog> {
    let budget = IndexBudget {
        buffer_bytes: 1 << 20,
        flush_workers: 4,
        vector_cache_bytes: 1 << 20,
    };
    let catalog = Arc::new(IndexCatalog::new(
        BTreeMap::from([(ID, Mark::new())]),
        budget,
    ));
    let mut slice = PostingsBuffer::new(&catalog, InjectedBugs::NONE);
    slice.add_built(ID, key(0)..first_key(SpaceToken::after(ID.space)), false);
    assert!(!slice.changes_marks());
    finish(slice);
    catalog
}

fn slice_up_to(catalog: &Arc<IndexCatalog>, end: i64) -> PostingsBuffer {
    let mut slice = PostingsBuffer::new(catalog, InjectedBugs::NONE);
    slice.add_built(ID, key(i64::MIN)..key(end), true);
    slice
}

fn mark(catalog: &IndexCatalog) -> Mark {
    catalog.load().marks().get(&ID).cloned().unwrap()
}

#[test]
fn a_mark_passes_what_is_built_ahead_but_no_gap() {
    let catalog = built_ahead();
    finish(slice_up_to(&catalog, -1));
    assert_eq!(mark(&catalog).build_from, Some(key(-1)));
    finish(slice_up_to(&catalog, 0));
    assert!(mark(&catalog).is_built());
}

#[test]
fn a_mark_stops_where_a_flush_has_left_out_postings_whichever_ends_first() {
    let mark_after = |is_flush_first: bool, bugs| {
        let catalog = built_ahead();
        let mut flush = PostingsBuffer::new(&catalog, bugs);
        flush.skip_from(ID, &key(5));
        let mut merges = [flush, slice_up_to(&catalog, 0)];
        if !is_flush_first {
            merges.reverse();
        }
        for merge in merges {
            finish(merge);
        }
        mark(&catalog)
    };
    for is_flush_first in [false, true] {
        let mark = mark_after(is_flush_first, InjectedBugs::NONE);
        assert_eq!(mark, Mark::stale_from(&key(5)));
        let bugs = InjectedBugs::only(crate::bugs::IndexMarkPassesSkippedRows);
        assert!(mark_after(is_flush_first, bugs).is_built());
    }
}

#[test]
fn a_build_that_starts_over_forgets_what_was_built_ahead() {
    let catalog = built_ahead();
    let mut restart = PostingsBuffer::new(&catalog, InjectedBugs::NONE);
    restart.start_over(ID);
    finish(restart);
    finish(slice_up_to(&catalog, 0));
    assert_eq!(mark(&catalog), Mark::stale_from(&key(0)));
}

#[test]
fn a_mark_of_release_0_5_stays_built_unless_its_index_uses_unicode() {
    let stored = [68, 17, 18, 17, 1, 0, 0];
    for (case, is_kept) in [(Case::Keep, true), (Case::Lower, false)] {
        let table = Table::builder("ks", "t").partition_key("pk", CqlType::Text);
        let mut table = table.build().unwrap();
        table.dependents.next_index = 1;
        table.dependents.indexes.push(Index {
            name: "i".into(),
            number: ID.number,
            column: ColumnId::PartitionKey(0),
            unique: Vec::new(),
            target: IndexTarget::Whole,
            class: IndexClass::Sai,
            analysis: Analysis {
                case,
                ..Analysis::default()
            },
            options: OptionMap::default(),
            table: None,
        });
        let budget = IndexBudget {
            buffer_bytes: 1 << 20,
            flush_workers: 1,
            vector_cache_bytes: 1 << 20,
        };
        let marks = BTreeMap::from([(ID, Mark::decode(&stored).unwrap())]);
        let catalog = IndexCatalog::new(marks, budget);
        catalog.define([(ID.space, Arc::new(table))]);
        assert_eq!(mark(&catalog).is_built(), is_kept);
        assert_eq!(
            mark(&catalog).encode(catalog.load().ignores_unicode(ID)),
            stored
        );
    }
}

#[test]
fn no_allowance_lets_keys_outgrow_their_offsets() {
    let mut flush = PostingsBuffer::new(&built_ahead(), InjectedBugs::NONE);
    flush.allowance.puts = 16 << 30;
    flush.put_bytes = KEYS_BYTES_MAX + 1;
    assert!(!flush.is_full(ID), "vectors have no offsets");
    // Nothing touches these pages, so they take no memory.
    flush.changes.entry(ID).or_default().keys = vec![0; KEYS_BYTES_MAX + 1];
    assert!(flush.is_full(ID));
}
