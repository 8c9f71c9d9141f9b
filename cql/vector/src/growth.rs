//! Changes the lists of an index: nothing is trained, a list that is full is split, and one that is nearly empty is dissolved.
//!
//! After a split, the members of the list and of its neighbours move to the nearest centroid. That keeps the lists about as good
//! as those of k-means, in whatever order the vectors come.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::code::{Code, Codes};
use crate::directory::{Directory, List};
use crate::estimator::{Estimator, Selection};
use crate::kmeans::two_means;
use crate::simd::squared_distance;
use crate::similarity::Similarity;

/// A list with more members is split.
pub(crate) const LIST_MAX: u32 = 512;

/// One with fewer is dissolved.
const LIST_MIN: u32 = 32;

/// The lists around a split whose members may move.
const NEIGHBOURS: usize = 8;

/// Vectors that may be read for each one that is added or removed, and for each batch. Splits need about half as many; this
/// bounds a batch in which many lists become full at once.
const READS_PER_CHANGE: i64 = 8;
const READS_PER_BATCH: i64 = 2_048;

/// Where the lists and the vectors were before a batch of changes.
pub trait Store {
    /// Names a vector.
    type Key: Ord + Clone;
    /// Why something cannot be read.
    type Error;

    /// The members of a list.
    ///
    /// # Errors
    /// They cannot be read.
    fn members(&mut self, list: u64) -> Result<Vec<(Self::Key, Code)>, Self::Error>;

    /// A rotated vector, also one of this batch; `None` takes it out of its list.
    ///
    /// # Errors
    /// It cannot be read.
    fn vector(&mut self, key: &Self::Key) -> Result<Option<Vec<f32>>, Self::Error>;
}

/// For each list, the members that it gains and, without a code, those that it loses.
pub type Changes<K> = BTreeMap<u64, BTreeMap<K, Option<Code>>>;

/// The end of a batch: the new directory, the changes of the lists, and the last id.
pub type Grown<K> = (Directory, Changes<K>, u64);

/// Rotated vectors with their keys.
type Vectors<K> = Vec<(K, Vec<f32>)>;

/// One batch of changes.
pub struct Growth<'s, S: Store> {
    store: &'s mut S,
    directory: Directory,
    changes: Changes<S::Key>,
    /// Above the ids and versions of all earlier batches.
    version: u64,
    /// The last id that was given out.
    last_id: u64,
    reads_left: i64,
}

impl<'s, S: Store> Growth<'s, S> {
    /// Begins a batch. `last_id` is what the batch before has returned, or above that.
    pub const fn new(store: &'s mut S, directory: Directory, last_id: u64) -> Self {
        Self {
            store,
            directory,
            changes: BTreeMap::new(),
            version: last_id + 1,
            last_id: last_id + 1,
            reads_left: READS_PER_BATCH,
        }
    }

    /// Adds a rotated vector.
    ///
    /// # Errors
    /// Those of the store.
    pub fn insert(&mut self, key: S::Key, vector: &[f32]) -> Result<(), S::Error> {
        self.reads_left += READS_PER_CHANGE;
        let list = self.nearest_or_new(vector);
        self.add(&list, key, vector);
        if list.size >= LIST_MAX && self.reads_left > 0 {
            self.split(&list)?;
        }
        Ok(())
    }

    /// Takes a member out of its list.
    pub fn remove(&mut self, list: u64, key: S::Key) {
        self.reads_left += READS_PER_CHANGE;
        self.take(list, key);
    }

    /// Ends the batch.
    ///
    /// # Errors
    /// Those of the store.
    pub fn finish(mut self) -> Result<Grown<S::Key>, S::Error> {
        // Counting one in turn finds those whose members have expired.
        let lists = self.directory.lists();
        if let Some(oldest) = lists
            .iter()
            .min_by_key(|list| list.version)
            .map(|list| list.id)
        {
            self.members(oldest)?;
        }
        let lists = self.directory.lists().iter();
        let small = Vec::from_iter(
            lists
                .filter(|list| list.size < LIST_MIN)
                .map(|list| list.id),
        );
        for id in small {
            let is_small = self
                .directory
                .get(id)
                .is_some_and(|list| list.size < LIST_MIN);
            if is_small && self.directory.lists().len() > 1 && self.reads_left > 0 {
                for (key, vector) in self.dissolve(id)? {
                    let list = self.nearest_or_new(&vector);
                    self.add(&list, key, &vector);
                }
            }
        }
        Ok((self.directory, self.changes, self.last_id))
    }

    fn nearest_or_new(&mut self, vector: &[f32]) -> List {
        let nearest = self.directory.nearest(Similarity::Euclidean, vector, 1);
        let found = nearest.first().map(|(_, list)| List::clone(list));
        found.unwrap_or_else(|| self.create(vector))
    }

    fn create(&mut self, centroid: &[f32]) -> List {
        self.last_id += 1;
        let list = List {
            id: self.last_id,
            version: self.version,
            size: 0,
            centroid: Arc::from(centroid),
        };
        self.directory.push(list.clone());
        list
    }

    fn resize(&mut self, id: u64, size: impl FnOnce(u32) -> u32) {
        if let Some(list) = self.directory.get_mut(id) {
            (list.size, list.version) = (size(list.size), self.version);
        }
    }

    fn add(&mut self, list: &List, key: S::Key, vector: &[f32]) {
        let code = Code::new(vector, &list.centroid);
        self.changes
            .entry(list.id)
            .or_default()
            .insert(key, Some(code));
        self.resize(list.id, |size| size.saturating_add(1));
    }

    fn take(&mut self, id: u64, key: S::Key) {
        let changes = self.changes.entry(id).or_default();
        if id > self.version {
            changes.remove(&key);
        } else {
            changes.insert(key, None);
        }
        self.resize(id, |size| size.saturating_sub(1));
    }

    /// The members of a list by now. It corrects the size.
    fn members(&mut self, id: u64) -> Result<Vec<(S::Key, Code)>, S::Error> {
        let mut members = if id > self.version {
            Vec::new()
        } else {
            self.store.members(id)?
        };
        if let Some(changes) = self.changes.get(&id) {
            members.retain(|(key, _)| !changes.contains_key(key));
            let added = changes
                .iter()
                .filter_map(|(key, code)| Some((key.clone(), code.clone()?)));
            members.extend(added);
        }
        let size = u32::try_from(members.len()).expect("long lists are split");
        self.resize(id, |_| size);
        Ok(members)
    }

    fn read(&mut self, key: &S::Key) -> Result<Option<Vec<f32>>, S::Error> {
        self.reads_left -= 1;
        self.store.vector(key)
    }

    /// Removes a list, and returns its members.
    fn dissolve(&mut self, id: u64) -> Result<Vectors<S::Key>, S::Error> {
        let mut vectors = Vec::new();
        for (key, _) in self.members(id)? {
            vectors.extend(self.read(&key)?.map(|vector| (key.clone(), vector)));
            self.take(id, key);
        }
        self.directory.remove(id);
        Ok(vectors)
    }

    fn split(&mut self, full: &List) -> Result<(), S::Error> {
        if self.members(full.id)?.len() <= LIST_MAX as usize {
            return Ok(());
        }
        let members = self.dissolve(full.id)?;
        if members.len() < LIST_MIN as usize {
            for (key, vector) in members {
                let list = self.nearest_or_new(&vector);
                self.add(&list, key, &vector);
            }
            return Ok(());
        }
        let nearest = self
            .directory
            .nearest(Similarity::Euclidean, &full.centroid, NEIGHBOURS);
        let neighbours = Vec::from_iter(nearest.into_iter().map(|(_, list)| list.clone()));
        let vectors = Vec::from_iter(members.iter().map(|(_, vector)| &vector[..]));
        let (centroids, sides) = two_means(&vectors, self.directory.dimension());
        let halves = centroids.map(|centroid| self.create(&centroid));
        for ((key, vector), side) in members.into_iter().zip(sides) {
            let [first, second] = &halves;
            let own = if side { second } else { first };
            let list = self.nearer(own, &neighbours, &vector).unwrap_or(own);
            self.add(list, key, &vector);
        }
        neighbours
            .iter()
            .try_for_each(|neighbour| self.attract(neighbour, &halves))
    }

    /// The nearest of `others` that has room and is nearer than `own`. So only an insert ever causes a split.
    fn nearer<'l>(&self, own: &List, others: &'l [List], vector: &[f32]) -> Option<&'l List> {
        let mut best = (squared_distance(vector, &own.centroid), None);
        for other in others {
            let distance = squared_distance(vector, &other.centroid);
            let has_room = || {
                self.directory
                    .get(other.id)
                    .is_some_and(|now| now.size < LIST_MAX)
            };
            if distance < best.0 && has_room() {
                best = (distance, Some(other));
            }
        }
        best.1
    }

    /// Moves the members of a neighbour that are nearer to one of the new lists. Their codes say which are worth reading.
    fn attract(&mut self, neighbour: &List, halves: &[List; 2]) -> Result<(), S::Error> {
        let members = self.members(neighbour.id)?;
        let mut codes = Codes::new(self.directory.dimension());
        for (_, code) in &members {
            codes.push(code.as_bytes());
        }
        let mut likely = Vec::new();
        for half in halves {
            let estimator = Estimator::new(
                Similarity::Euclidean,
                &half.centroid,
                &neighbour.centroid,
                0.5,
            );
            estimator.scan(
                &codes,
                &Selection::all(&codes),
                f32::INFINITY,
                |at, bound| {
                    likely.extend((bound < codes.squared_residual(at)).then_some(at));
                    f32::INFINITY
                },
            );
        }
        likely.sort_unstable();
        likely.dedup();
        for (key, _) in likely.into_iter().filter_map(|at| members.get(at)) {
            let Some(vector) = self.read(key)? else {
                self.take(neighbour.id, key.clone());
                continue;
            };
            if let Some(half) = self.nearer(neighbour, halves, &vector) {
                self.take(neighbour.id, key.clone());
                self.add(half, key.clone(), &vector);
            }
        }
        Ok(())
    }
}
