//! Which elements `l = l - [...]` takes for the same.
//!
//! As in Cassandra their bytes are compared, so 1.0 is not 1.00. But null fields at the end of a user type do not count: a
//! value that was written before `ALTER TYPE ... ADD` lacks them.

use std::borrow::Cow;

use cql_types::{CqlType, ListIter, MapIter, TupleIter, VectorIter};

/// The equality of the elements of one list type.
#[derive(Debug, Clone, Copy)]
pub struct ListEquality<'t> {
    element: &'t CqlType,
    has_user_type: bool,
}

impl<'t> ListEquality<'t> {
    /// For elements of this type.
    #[must_use]
    pub fn new(element: &'t CqlType) -> Self {
        Self {
            element,
            has_user_type: element.any(&|ty| matches!(ty, CqlType::Udt { .. })),
        }
    }

    /// Bytes that are equal for equal elements.
    #[must_use]
    pub fn key(self, value: &[u8]) -> Cow<'_, [u8]> {
        if !self.has_user_type {
            return Cow::Borrowed(value);
        }
        let mut key = Vec::new();
        push_key(self.element, Some(value), &mut key);
        Cow::Owned(key)
    }
}

fn push_key(ty: &CqlType, value: Option<&[u8]>, key: &mut Vec<u8>) {
    const NULL: u8 = 0;
    const BYTES: u8 = 1;
    const OPEN: u8 = 2;
    const CLOSE: u8 = 3;
    let Some(value) = value else {
        return key.push(NULL);
    };
    key.push(OPEN);
    match ty {
        CqlType::Udt { def, .. } if !value.is_empty() => {
            let mut end = key.len();
            for ((_, ty), field) in def.fields.iter().zip(TupleIter::trusted(value)) {
                push_key(ty, field, key);
                if field.is_some() {
                    end = key.len();
                }
            }
            key.truncate(end);
        }
        CqlType::Tuple(types) if !value.is_empty() => {
            for (ty, part) in types.iter().zip(TupleIter::trusted(value)) {
                push_key(ty, part, key);
            }
        }
        CqlType::List { element, .. } | CqlType::Set { element, .. } if !value.is_empty() => {
            ListIter::trusted(value).for_each(|part| push_key(element, part, key));
        }
        CqlType::Map {
            key: of_keys,
            value: of_values,
            ..
        } if !value.is_empty() => {
            for (name, part) in MapIter::trusted(value) {
                push_key(of_keys, Some(name), key);
                push_key(of_values, Some(part), key);
            }
        }
        CqlType::Vector {
            element,
            dimensions,
        } if !value.is_empty() => {
            for part in VectorIter::trusted(value, *dimensions, element.vector_element_len()) {
                push_key(element, Some(part), key);
            }
        }
        _ => {
            key.push(BYTES);
            key.extend_from_slice(&value.len().to_be_bytes());
            key.extend_from_slice(value);
        }
    }
    key.push(CLOSE);
}
