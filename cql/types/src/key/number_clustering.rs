//! The clustering of the usual time series: one `bigint` or `timestamp`, decoded without a buffer.

use super::integer;
use super::marks::{NEXT, TERMINATOR};
use crate::ty::{ComponentOrder, CqlType};

/// Decodes the clusterings of a table that is ordered by one number of eight bytes.
#[derive(Debug, Clone, Copy)]
pub struct NumberClustering {
    is_timestamp: bool,
    /// All bits are set for a descending column.
    invert: u8,
}

impl NumberClustering {
    /// Returns `None` for any other clustering.
    #[must_use]
    #[inline]
    pub fn of(types: &[(CqlType, ComponentOrder)]) -> Option<Self> {
        let [(ty @ (CqlType::BigInt | CqlType::Timestamp), order)] = types else {
            return None;
        };
        Some(Self {
            is_timestamp: matches!(ty, CqlType::Timestamp),
            invert: match order {
                ComponentOrder::Asc => 0,
                ComponentOrder::Desc => 0xff,
            },
        })
    }

    /// The number in an encoded clustering. An empty value or a malformed key gives `None`, and is
    /// left to the [`ClusteringDecoder`](super::ClusteringDecoder).
    #[must_use]
    #[inline(always)]
    pub fn decode(self, key: &[u8]) -> Option<i64> {
        let [NEXT, payload @ .., TERMINATOR] = key else {
            return None;
        };
        if self.is_timestamp {
            let bits = i64::from_be_bytes(payload.try_into().ok()?);
            return Some(bits ^ i64::from(self.invert.cast_signed()) ^ i64::MIN);
        }
        let second = payload.get(1).map(|second| second ^ self.invert);
        let length = integer::len(payload.first()? ^ self.invert, second);
        (length == payload.len()).then(|| integer::decode(payload, self.invert))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::encode_clustering;

    #[test]
    fn numbers_of_every_length_come_back_in_both_orders() {
        let powers = (0..63).map(|bits| 1_i64 << bits);
        let numbers = powers.flat_map(|power| [power, power - 1, -power, -power - 1]);
        for number in numbers.chain([i64::MIN, i64::MAX]) {
            for ty in [CqlType::BigInt, CqlType::Timestamp] {
                for order in [ComponentOrder::Asc, ComponentOrder::Desc] {
                    let (types, mut key) = ([(ty.clone(), order)], Vec::new());
                    encode_clustering(&types, &[&number.to_be_bytes()], &mut key).unwrap();
                    let decoder = NumberClustering::of(&types).unwrap();
                    assert_eq!(decoder.decode(&key), Some(number), "{types:?}");
                    key.insert(key.len() - 1, 0);
                    assert_eq!(decoder.decode(&key), None, "{types:?}");
                }
            }
        }
    }

    #[test]
    fn empty_values_and_other_clusterings_are_left_to_the_decoder() {
        let (types, mut key) = ([(CqlType::BigInt, ComponentOrder::Asc)], Vec::new());
        encode_clustering(&types, &[&[]], &mut key).unwrap();
        assert_eq!(NumberClustering::of(&types).unwrap().decode(&key), None);
        assert!(NumberClustering::of(&[types[0].clone(), types[0].clone()]).is_none());
        assert!(NumberClustering::of(&[(CqlType::Int, ComponentOrder::Asc)]).is_none());
    }
}
