//! The key of a view row, from the key of its base row and the value that the view adds.

use bytes::Bytes;
use cql_schema::{ColumnId, IndexTarget, MaterializedView, Table};
use cql_types::{
    ClusteringDecoder, CqlType, KeyError, PartitionKey, Token, TupleIter, encode_clustering,
    is_exact, push_element,
};
use smallvec::SmallVec;

use super::change::RowChange;
use crate::clustering::ClusteringKey;
use crate::global_index::{IndexEntry, index_partition};

type Values<'v> = SmallVec<&'v [u8], 6>;

/// The primary key of a row. Keys sort as their table does.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PrimaryKey {
    /// The token of `partition`.
    pub token: Token,
    /// The partition key.
    pub partition: PartitionKey,
    /// The encoded clustering key.
    pub clustering: ClusteringKey,
}

/// Where a row is in a view.
pub(super) struct ViewKey {
    pub(super) partition: PartitionKey,
    pub(super) clustering: ClusteringKey,
    /// The clustering as written, where the encoded key cannot give it back.
    pub(super) written: Option<Vec<u8>>,
}

/// The entry of a base row under the term of `values`, which are of a column of type `column`.
pub(super) fn of_index(
    index: &Table,
    (column, target): (&CqlType, IndexTarget),
    change: &RowChange<'_>,
    values: &[&[u8]],
) -> Result<ViewKey, KeyError> {
    let entry = IndexEntry {
        token: change.token,
        key: change.key.to_bytes(),
        clustering: change.clustering.into(),
    };
    Ok(ViewKey {
        partition: index_partition(column, target, values)?,
        clustering: entry.encode(index)?.into(),
        written: None,
    })
}

/// `value` is that of the regular base column in the view's key, if it has one.
pub(super) fn of_view(
    (base, view): (&Table, &Table),
    definition: &MaterializedView,
    change: &RowChange<'_>,
    value: &[u8],
) -> Result<ViewKey, KeyError> {
    let of_partition: Values<'_> = change.key.components(base.partition_key().len())?.collect();
    let mut decoded = Vec::new();
    let of_clustering = clustering_values(base, change, &mut decoded)?;
    let values = definition.key.iter().map(|column| match column {
        ColumnId::PartitionKey(at) => of_partition.get(usize::from(*at)).copied(),
        ColumnId::Clustering(at) => of_clustering.get(usize::from(*at)).copied(),
        ColumnId::Cell(_) => Some(value),
    });
    let values = values.collect::<Option<Values<'_>>>();
    let Some((partition, clustering)) = values
        .as_ref()
        .and_then(|values| values.split_at_checked(view.partition_key().len()))
    else {
        return Err(KeyError::Malformed {
            what: "the key of a base row has too few values",
        });
    };
    let (types, mut encoded) = (view.clustering_types(), Vec::new());
    if !types.is_empty() {
        encoded.reserve(
            clustering
                .iter()
                .map(|value| value.len() + 4)
                .sum::<usize>()
                + 1,
        );
        encode_clustering(types, clustering, &mut encoded)?;
    }
    let mut typed = types.iter().zip(clustering);
    let mut written = (!typed.all(|((ty, _), value)| is_exact(ty, value))).then(Vec::new);
    if let Some(out) = &mut written {
        clustering
            .iter()
            .try_for_each(|value| push_element(Some(value), out))?;
    }
    Ok(ViewKey {
        partition: match partition {
            // No statement can name this key, but a regular column may be empty.
            [only] => PartitionKey::from_bytes(Bytes::copy_from_slice(only))?,
            several => PartitionKey::from_components(several)?,
        },
        clustering: encoded.into(),
        written,
    })
}

/// The clustering values of a base row as they were written.
pub(super) fn clustering_values<'v>(
    base: &Table,
    change: &RowChange<'v>,
    buffer: &'v mut Vec<u8>,
) -> Result<Values<'v>, KeyError> {
    if base.clustering().is_empty() {
        return Ok(Values::new());
    }
    if let Some(spelling) = change.spelling {
        return Ok(TupleIter::trusted(spelling).flatten().collect());
    }
    buffer.reserve(change.clustering.len() + 16);
    let mut decoder = ClusteringDecoder::new(base.clustering_types(), change.clustering);
    let (mut places, mut start) = (SmallVec::<_, 6>::new(), 0);
    while decoder.next_into(buffer)? {
        places.push(std::mem::replace(&mut start, buffer.len())..buffer.len());
    }
    let buffer: &'v [u8] = buffer;
    Ok(places
        .into_iter()
        .filter_map(|place| buffer.get(place))
        .collect())
}
