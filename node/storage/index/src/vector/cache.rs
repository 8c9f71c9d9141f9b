//! The centroids of each vector index, and the lists that were searched lately. Without it a search is slower, not wrong.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use cql_types::Seconds;
use cql_vector::{Directory, List};
use node_layout::error::StorageError;
use node_layout::long_keys::Reader;
use parking_lot::Mutex;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};

use super::filter_cache::FilterCache;
use super::layout::{centroid_key, decode_centroid, decode_header, header_key};
use super::packed_list::PackedList;
use crate::layout::IndexId;

/// Each has its own lock.
const PARTS: usize = 8;

/// About the bytes of a list.
const LIST_BYTES: u64 = 16 << 10;

/// The rows of filters get this part of the cache.
const FILTER_PART: u64 = 16;

/// The header of an index in some snapshot, with the centroids.
#[derive(Debug)]
pub struct Header {
    /// The highest number that the index has given out for a list.
    pub last_id: u64,
    /// The lists and their centroids.
    pub directory: Directory,
}

/// By space, index and list; with the version.
type Lists = Cache<(u32, u32, u64), (u64, Arc<PackedList>), ByBytes>;

#[derive(Clone)]
struct ByBytes;

impl<K> Weighter<K, (u64, Arc<PackedList>)> for ByBytes {
    fn weight(&self, _: &K, (_, list): &(u64, Arc<PackedList>)) -> u64 {
        list.bytes() as u64
    }
}

/// The cache of a node.
#[derive(Debug)]
pub struct VectorCache {
    /// The newest that was read.
    headers: Mutex<BTreeMap<IndexId, Arc<Header>>>,
    /// A node without vector indexes spends nothing on it.
    lists: OnceLock<Lists>,
    capacity_bytes: u64,
    /// The rows that pass the filters of searches.
    pub filters: FilterCache,
}

impl VectorCache {
    /// Makes an empty cache.
    pub fn new(capacity_bytes: u64) -> Self {
        let filter_bytes = capacity_bytes / FILTER_PART;
        Self {
            headers: Mutex::new(BTreeMap::new()),
            lists: OnceLock::new(),
            capacity_bytes: capacity_bytes - filter_bytes,
            filters: FilterCache::new(filter_bytes),
        }
    }

    /// The bytes of the cached lists and filters.
    pub fn bytes(&self) -> u64 {
        self.lists.get().map_or(0, Cache::weight) + self.filters.cached_bytes()
    }

    /// Frees what it has of an index that is dropped.
    pub fn forget(&self, id: IndexId) {
        self.filters.forget_changes(id);
        if self.headers.lock().remove(&id).is_some()
            && let Some(lists) = self.lists.get()
        {
            lists.retain(|(space, number, _), _| (*space, *number) != (id.space.0, id.number));
        }
    }

    /// The header in a snapshot; `None` if the index never had a vector.
    pub fn header(
        &self,
        reader: &Reader,
        id: IndexId,
        dimension: usize,
    ) -> Result<Option<Arc<Header>>, StorageError> {
        let damaged = || StorageError::corrupt("the centroids of a vector index");
        let Some(value) = reader.get(&header_key(id))? else {
            return Ok(None);
        };
        let (last_id, stored) = decode_header(&value).ok_or_else(damaged)?;
        let cached = self.headers.lock().get(&id).cloned();
        if cached
            .as_ref()
            .is_some_and(|cached| cached.last_id == last_id)
        {
            return Ok(cached);
        }
        let mut lists = Vec::new();
        for (list, version, size) in stored {
            let centroid = match cached
                .as_ref()
                .and_then(|cached| cached.directory.get(list))
            {
                Some(known) => Arc::clone(&known.centroid),
                None => {
                    let value = reader.get(&centroid_key(id, list))?;
                    value
                        .and_then(|value| decode_centroid(&value, dimension))
                        .ok_or_else(damaged)?
                }
            };
            lists.push(List {
                id: list,
                version,
                size,
                centroid,
            });
        }
        let directory = Directory::new(lists, dimension);
        let header = Arc::new(Header { last_id, directory });
        self.headers.lock().insert(id, Arc::clone(&header));
        Ok(Some(header))
    }

    /// A list of the header in this snapshot, and whether it had to be read.
    pub(super) fn list(
        &self,
        reader: &Reader,
        id: IndexId,
        list: &List,
        now: Seconds,
    ) -> Result<(Arc<PackedList>, bool), StorageError> {
        let lists = self.lists.get_or_init(|| self.new_lists());
        let key = (id.space.0, id.number, list.id);
        if let Some((version, packed)) = lists.get(&key)
            && version == list.version
            && now < packed.outdated_at
        {
            return Ok((packed, false));
        }
        let packed = Arc::new(PackedList::read(
            reader,
            (id, list.id),
            list.centroid.len(),
            now,
        )?);
        lists.insert(key, (list.version, Arc::clone(&packed)));
        Ok((packed, true))
    }

    fn new_lists(&self) -> Lists {
        let options = OptionsBuilder::new()
            .shards(PARTS)
            .estimated_items_capacity(cql_types::length_usize(self.capacity_bytes / LIST_BYTES))
            .weight_capacity(self.capacity_bytes)
            .build();
        let Ok(options) = options else {
            unreachable!("both capacities are set")
        };
        Cache::with_options(
            options,
            ByBytes,
            DefaultHashBuilder::default(),
            DefaultLifecycle::default(),
        )
    }
}
