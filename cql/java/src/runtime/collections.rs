//! Changes to lists, sets and maps.

use std::mem;

use crate::error::{ILLEGAL_STATE, Outcome, UNSUPPORTED, require};
use crate::runtime::equality::{Slot, compare, slot};
use crate::runtime::heap::Heap;
use crate::runtime::object::{Cursor, ListKind, Object, Part, Validity};
use crate::runtime::table::{Entry, Table};
use crate::runtime::{arrays, iteration};
use crate::types::Class;
use crate::value::Value;

pub(crate) fn check_modifiable(is_modifiable: bool) -> Outcome<()> {
    require(
        is_modifiable,
        UNSUPPORTED,
        "the collection does not allow this change; copy it first",
    )
}

pub(crate) fn create(heap: &mut Heap, class: Class) -> Outcome<Value> {
    heap.add(match class {
        Class::ArrayList => Object::list(ListKind::ArrayList, Vec::new()),
        Class::LinkedList => Object::list(ListKind::LinkedList, Vec::new()),
        _ => Object::Table(Box::new(Table::new(class))),
    })
}

/// The elements of a list, for a structural change.
pub(crate) fn resizable(heap: &mut Heap, list: Value) -> Outcome<&mut Vec<Value>> {
    let list = heap.array_mut(heap.backing(list).0)?;
    check_modifiable(matches!(
        list.kind,
        ListKind::ArrayList | ListKind::LinkedList
    ))?;
    list.version = list.version.wrapping_add(1);
    Ok(&mut list.items)
}

/// The length of a list that allows structural changes. A change that fails must leave its iterators valid.
fn resizable_len(heap: &Heap, list: Value) -> Outcome<usize> {
    let list = heap.array(heap.backing(list).0)?;
    check_modifiable(matches!(
        list.kind,
        ListKind::ArrayList | ListKind::LinkedList
    ))?;
    Ok(list.items.len())
}

/// The elements of a list, for replacing some.
pub(crate) fn replaceable(heap: &mut Heap, list: Value) -> Outcome<&mut Vec<Value>> {
    let list = heap.array_mut(heap.backing(list).0)?;
    check_modifiable(matches!(
        list.kind,
        ListKind::ArrayList | ListKind::LinkedList | ListKind::Array
    ))?;
    Ok(&mut list.items)
}

pub(crate) fn writable(heap: &mut Heap, table: Value) -> Outcome<&mut Table> {
    let table = heap.table_mut(table)?;
    check_modifiable(!table.is_read_only())?;
    Ok(table)
}

pub(crate) fn insert(heap: &mut Heap, list: Value, index: i32, element: Value) -> Outcome<()> {
    let len = resizable_len(heap, list)?;
    heap.scan(
        len.checked_sub(index as usize)
            .ok_or_else(|| arrays::out_of_bounds(index, len))?,
    )?;
    // A vector doubles when it grows.
    heap.allocate(2 * size_of::<Value>())?;
    resizable(heap, list)?.insert(index as usize, element);
    Ok(())
}

pub(crate) fn add(heap: &mut Heap, collection: Value, element: Value) -> Outcome<bool> {
    match heap.get(collection) {
        Some(Object::List(list)) => {
            let end = list.items.len() as i32;
            insert(heap, collection, end, element).map(|()| true)
        }
        Some(Object::View(..)) => check_modifiable(false).map(|()| false),
        _ => Ok(put(heap, collection, element, Value::Null)?.is_none()),
    }
}

/// Returns the previous value, if the key had one.
pub(crate) fn put(
    heap: &mut Heap,
    table: Value,
    key: Value,
    value: Value,
) -> Outcome<Option<Value>> {
    let len = writable(heap, table)?.len;
    match slot(heap, table, key)? {
        Slot::Occupied(index) => {
            let entry = heap.table_mut(table)?.entry_mut(index);
            let previous = mem::replace(&mut entry.value, value);
            if let Some(object) = entry.object {
                let known = heap.entry_mut(Value::Object(object))?;
                known.value = value;
                if known.validity == Validity::ReadOnly {
                    known.validity = Validity::Undefined;
                }
            }
            Ok(Some(previous))
        }
        Slot::Vacant { index, hash } => {
            heap.allocate(2 * size_of::<Entry>())?;
            heap.scan((len - index) * 3)?;
            heap.table_mut(table)?.insert(index, hash, key, value);
            Ok(None)
        }
    }
}

/// Marks the entries that a removal from a tree can affect. That of the first or the last key affects none.
fn invalidate_entries(heap: &mut Heap, map: Value, removed: usize) -> Outcome<()> {
    let table = heap.table(map)?;
    if !table.is_sorted() || removed == 0 || removed + 1 == table.len {
        return Ok(());
    }
    for (index, validity) in [
        (removed, Validity::Undefined),
        (removed + 1, Validity::ReadOnly),
    ] {
        if let Some(object) = heap.table(map)?.entry(index).object {
            let known = heap.entry_mut(Value::Object(object))?;
            if known.validity != Validity::Undefined {
                known.validity = validity;
            }
        }
    }
    Ok(())
}

/// Removes what is at an index of the backing list or table, and returns the element or the value.
pub(crate) fn remove_at(heap: &mut Heap, collection: Value, index: i32) -> Outcome<Value> {
    let (source, part) = heap.backing(collection);
    let (removed, moved) = if part == Part::Elements {
        let len = resizable_len(heap, source)?;
        if index as usize >= len {
            return Err(arrays::out_of_bounds(index, len));
        }
        let items = resizable(heap, source)?;
        (items.remove(index as usize), items.len() - index as usize)
    } else {
        invalidate_entries(heap, source, index as usize)?;
        let table = writable(heap, source)?;
        (
            table.entry(index as usize).value,
            table.remove(index as usize) * 3,
        )
    };
    heap.scan(moved)?;
    Ok(removed)
}

/// `Iterator.remove`.
pub(crate) fn remove_current(heap: &mut Heap, cursor: &mut Cursor) -> Outcome<()> {
    require(
        mem::take(&mut cursor.can_remove),
        ILLEGAL_STATE,
        "remove() needs a call of next() before it",
    )?;
    iteration::check_unchanged(heap, cursor)?;
    remove_at(heap, cursor.source, cursor.next as i32 - 1)?;
    let (source, part) = heap.backing(cursor.source);
    if part == Part::Elements || heap.table(source)?.is_sorted() {
        cursor.next -= 1;
    }
    cursor.version = iteration::version(heap, source);
    Ok(())
}

/// A stable merge sort. The standard one cannot stop when a comparison throws or the steps run out.
pub(crate) fn sort(heap: &Heap, items: &mut [Value], scratch: &mut Vec<Value>) -> Outcome<()> {
    if items.len() < 2 {
        return Ok(());
    }
    let (left, right) = items.split_at_mut(items.len() / 2);
    sort(heap, left, scratch)?;
    sort(heap, right, scratch)?;
    let (mut left, mut right) = (&*left, &*right);
    scratch.clear();
    while let (Some(a), Some(b)) = (left.first(), right.first()) {
        let lesser = if compare(heap, *a, *b)? <= 0 {
            &mut left
        } else {
            &mut right
        };
        scratch.extend(lesser.split_off_first());
    }
    scratch.extend(left.iter().chain(right));
    items.copy_from_slice(scratch);
    Ok(())
}
