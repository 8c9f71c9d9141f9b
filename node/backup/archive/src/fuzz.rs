//! The fuzz target of the archive's names and objects.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_cluster::HexId;

use crate::base::{Base, Scope};
use crate::format::{Blocks, Record, compress, encode, table_of};
use crate::index::Index;
use crate::members::Members;
use crate::names::{self, Entry, Item};
use crate::reader::{SelectedTable, Selection, Unit, select};
use crate::span::Span;

/// Reads the bytes as an object, as its blocks, as one block, and as a listing.
pub fn archive(bytes: &[u8]) {
    let unit = Unit {
        name: String::new(),
        bytes: 0,
        from: i64::MIN,
        plain_from: i64::MIN,
        until: i64::MAX,
    };
    let objects = [
        bytes.to_vec(),
        encode("", &[bytes.to_vec()]),
        encode("", &[compress(bytes)]),
    ];
    for object in objects {
        let Ok(mut blocks) = Blocks::verify("", Bytes::from(object)) else {
            continue;
        };
        while let Ok(Some(block)) = blocks.next_block() {
            let first = Record::take(&mut block.as_slice());
            let table = first.and_then(|one| {
                let table = SelectedTable {
                    truncation: one.truncation,
                    is_strongly_consistent: false,
                };
                Some((table_of(one.mutation)?, table))
            });
            let tables = Selection::from_iter(table);
            drop(select(&block, &unit, &tables, &mut BTreeMap::new()));
        }
    }
    let (id, mut members) = (HexId(1), Members::default());
    members.nodes.insert(id, String::new());
    let mut index = Index::new(id);
    index.members.push((0, members));
    let read = serde_json::from_slice::<Members>(bytes).ok();
    index.members.extend(read.map(|read| (1, read)));
    for line in String::from_utf8_lossy(bytes).lines() {
        let whole = names::parse(line).map(|(_, item)| item);
        let entry = Entry::parse(line).map(|entry| Item::Entry(id, entry));
        if let Some(item) = whole.or(entry) {
            index.add(item, 0);
        }
    }
    let base = Base {
        timeline: id,
        begin: 0,
        end: 0,
        group0_time: 0,
        is_whole: true,
        lacks_cut: false,
    };
    let merged = Span::of(&[index], &[base], &Scope::default()).merged(&[base]);
    assert!(merged.iter().all(|one| one.0 < one.1));
}
