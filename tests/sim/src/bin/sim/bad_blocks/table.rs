//! A set of numbers, stored as the rows of a table or as the elements of one large map.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use cql_types::Consistency;
use messina_tests::client::ClientError;
use node_env::{Rng as _, SeededRng};

use crate::world::{World, ints};

/// Only the table of this name has the map.
pub(super) const MAP: &str = "k.t";

/// Each number is added at most once and deleted at most once, so a statement can be repeated.
pub(super) struct Table {
    pub(super) name: &'static str,
    last_timestamp: Cell<i64>,
    /// Acknowledged, and nobody has tried to delete them.
    kept: RefCell<BTreeSet<i32>>,
    deleted: RefCell<BTreeSet<i32>>,
}

/// The value of an element, in random digits, which do not compress away.
fn text_of(number: i32) -> String {
    let mut rng = SeededRng::new(number.unsigned_abs().into());
    String::from_iter((0..10).map(|_| format!("{:016x}", rng.next_u64())))
}

/// The keys of a `map<int, text>`, which is a count, and a length before each key and value.
fn keys_of(map: &[u8]) -> impl Iterator<Item = i32> {
    map[4..].chunks(12 + text_of(0).len()).map(|element| {
        let key = i32::from_be_bytes(element[4..8].try_into().unwrap());
        assert_eq!(&element[12..], text_of(key).as_bytes(), "element {key}");
        key
    })
}

impl Table {
    pub(super) fn new(name: &'static str) -> Self {
        Self {
            name,
            last_timestamp: Cell::new(0),
            kept: RefCell::default(),
            deleted: RefCell::default(),
        }
    }

    pub(super) fn columns(&self) -> &'static str {
        match self.name {
            MAP => "p int PRIMARY KEY, m map<int, text>",
            _ => "p int PRIMARY KEY, v int",
        }
    }

    fn using_timestamp(&self) -> String {
        self.last_timestamp.update(|last| last + 1);
        format!("USING TIMESTAMP {}", self.last_timestamp.get())
    }

    pub(super) async fn add(
        &self,
        (world, node, level): (&World, usize, Consistency),
        numbers: &[i32],
    ) -> Result<(), ClientError> {
        let (name, using) = (self.name, self.using_timestamp());
        let statement = if name == MAP {
            let elements = numbers.iter().map(|it| format!("{it}: '{}'", text_of(*it)));
            let elements = Vec::from_iter(elements).join(", ");
            format!("UPDATE {name} {using} SET m = m + {{{elements}}} WHERE p = 0")
        } else {
            let keys = Vec::from_iter(numbers.iter().map(i32::to_string)).join(", ");
            format!("UPDATE {name} {using} SET v = 1 WHERE p IN ({keys})")
        };
        world.request(node, level, &statement).await?;
        self.kept.borrow_mut().extend(numbers);
        Ok(())
    }

    pub(super) async fn delete(
        &self,
        (world, node, level): (&World, usize, Consistency),
        numbers: &[i32],
    ) -> Result<(), ClientError> {
        let (name, using) = (self.name, self.using_timestamp());
        let keys = Vec::from_iter(numbers.iter().map(i32::to_string)).join(", ");
        let statement = if name == MAP {
            format!("UPDATE {name} {using} SET m = m - {{{keys}}} WHERE p = 0")
        } else {
            format!("DELETE FROM {name} {using} WHERE p IN ({keys})")
        };
        self.kept.borrow_mut().retain(|it| !numbers.contains(it));
        world.request(node, level, &statement).await?;
        self.deleted.borrow_mut().extend(numbers);
        Ok(())
    }

    /// Reads all numbers, perhaps through an index, and fails if one is lost or has returned.
    pub(super) async fn check(
        &self,
        (world, node, level): (&World, usize, Consistency),
        restriction: &str,
    ) -> Result<(), ClientError> {
        let (name, kept) = (self.name, self.kept.borrow().clone());
        let column = if name == MAP { "m" } else { "p" };
        let select = format!("SELECT {column} FROM {name} {restriction}");
        let cells = world.request(node, level, &select).await?;
        let found: BTreeSet<i32> = match name {
            MAP => cells.iter().flat_map(|map| keys_of(map)).collect(),
            _ => ints(cells),
        };
        let (missing, back) = (&kept - &found, &found & &self.deleted.borrow());
        assert!(missing.is_empty(), "{select} has lost {missing:?}");
        assert!(back.is_empty(), "{select} returns the deleted {back:?}");
        Ok(())
    }
}
