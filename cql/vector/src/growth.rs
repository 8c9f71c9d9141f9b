//! Changes the lists of an index: nothing is trained, a list that is full is split, and one that is nearly empty is dissolved.
//!
//! After a split, the members of the list and of its neighbours move to the nearest centroid. That keeps the lists about as good
//! as those of k-means, in whatever order the vectors come.
//!
//! [`Threads`] read, rotate, place and code the vectors. One thread then applies their results in order, so the lists do not depend
//! on how many there are.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::code::{Code, Codes};
use crate::directory::{Directory, List};
use crate::estimator::{Estimator, Selection};
use crate::kmeans::two_means;
use crate::simd::squared_distance;
use crate::similarity::Similarity;
use crate::threads::Threads;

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

/// The number of new vectors that are placed in one round. They take as much memory as those of a split.
const INSERTS_PER_ROUND: usize = LIST_MAX as usize;

/// About a quarter of a millisecond of work.
const VECTORS_PER_TASK: usize = 16;

/// Where the lists and the vectors were before a batch of changes.
pub trait Store: Send + Sync + 'static {
    /// Names a vector.
    type Key: Ord + Clone + Send + Sync + 'static;
    /// Why something cannot be read.
    type Error: 'static;

    /// The members of a list.
    ///
    /// # Errors
    /// They cannot be read.
    fn members(&self, list: u64) -> Result<Vec<(Self::Key, Code)>, Self::Error>;

    /// A rotated vector, also one of this batch; `None` takes it out of its list.
    ///
    /// # Errors
    /// It cannot be read.
    fn vector(&self, key: &Self::Key) -> Result<Option<Vec<f32>>, Self::Error>;
}

/// For each list, the members that it gains and, without a code, those that it loses.
pub type Changes<K> = BTreeMap<u64, BTreeMap<K, Option<Code>>>;

/// The end of a batch: the new directory, the changes of the lists, and the last id.
pub type Grown<K> = (Directory, Changes<K>, u64);

/// Rotated vectors with their keys.
type Vectors<K> = Vec<(K, Vec<f32>)>;

/// A member of a list that is split, with its vector and its half.
type Sided<K> = (K, Vec<f32>, List);

/// The changes of one list, which other threads may read.
type ListChanges<K> = Arc<BTreeMap<K, Option<Code>>>;

/// A vector's code in a list.
struct Placement {
    list: u64,
    code: Code,
}

impl Placement {
    fn new(list: &List, vector: &[f32]) -> Self {
        Self {
            list: list.id,
            code: Code::new(vector, &list.centroid),
        }
    }
}

/// What becomes of a member of a list beside a split.
enum Attracted {
    Gone,
    Stays,
    Moves(Placement),
}

/// A list at one moment of a batch.
struct ListState<K> {
    id: u64,
    is_stored: bool,
    changes: ListChanges<K>,
}

impl<K: Ord + Clone> ListState<K> {
    fn read_members<S: Store<Key = K>>(&self, store: &S) -> Result<Vec<(K, Code)>, S::Error> {
        let mut members = if self.is_stored {
            store.members(self.id)?
        } else {
            Vec::new()
        };
        members.retain(|(key, _)| !self.changes.contains_key(key));
        let changes = self.changes.iter();
        members.extend(changes.filter_map(|(key, code)| Some((key.clone(), code.clone()?))));
        Ok(members)
    }
}

/// One batch of changes.
pub struct Growth<'t, S: Store, T> {
    store: Arc<S>,
    threads: &'t T,
    /// It is copied only if a thread still works on an earlier step. So are the changes of a list.
    directory: Arc<Directory>,
    changes: BTreeMap<u64, ListChanges<S::Key>>,
    /// Above the ids and versions of all earlier batches.
    version: u64,
    /// The last id that was given out.
    last_id: u64,
    reads_left: i64,
}

impl<'t, S: Store, T: Threads> Growth<'t, S, T> {
    /// Begins a batch. `last_id` is what the batch before has returned, or above that.
    pub fn new(store: Arc<S>, threads: &'t T, directory: Directory, last_id: u64) -> Self {
        Self {
            store,
            threads,
            directory: Arc::new(directory),
            changes: BTreeMap::new(),
            version: last_id + 1,
            last_id: last_id + 1,
            reads_left: READS_PER_BATCH,
        }
    }

    /// Adds vectors of the store. Returns for how many of the keys it has none.
    ///
    /// # Errors
    /// Those of the store.
    pub fn insert(&mut self, keys: &[S::Key]) -> Result<usize, S::Error> {
        let mut missing = 0;
        for keys in keys.chunks(INSERTS_PER_ROUND) {
            let (store, directory) = (Arc::clone(&self.store), Arc::clone(&self.directory));
            let place = move |key: &S::Key| {
                store.vector(key).map(|found| {
                    let vector = found?;
                    let nearest = directory.nearest(Similarity::Euclidean, &vector, 1);
                    let placed = nearest
                        .first()
                        .map(|(_, list)| Placement::new(list, &vector));
                    Some((vector, placed))
                })
            };
            let items = Arc::<[S::Key]>::from(keys);
            let placed = self.threads.map_items(items, VECTORS_PER_TASK, place)?;
            let known_id = self.last_id;
            for (key, found) in keys.iter().zip(placed) {
                match found {
                    Some((vector, placed)) => {
                        self.settle(key.clone(), &vector, placed, known_id)?
                    }
                    None => missing += 1,
                }
            }
        }
        Ok(missing)
    }

    /// Adds a vector that was placed among the lists up to `known_id`. Splits may have replaced some since.
    fn settle(
        &mut self,
        key: S::Key,
        vector: &[f32],
        placed: Option<Placement>,
        known_id: u64,
    ) -> Result<(), S::Error> {
        self.reads_left += READS_PER_CHANGE;
        let chosen = placed.as_ref().and_then(|one| self.directory.get(one.list));
        let list = match chosen {
            Some(chosen) => {
                let lists = self.directory.lists();
                let (_, newer) = lists.split_at(lists.partition_point(|list| list.id <= known_id));
                List::clone(nearer(chosen, newer, vector, |_| true).unwrap_or(chosen))
            }
            None => self.nearest_or_new(vector),
        };
        match placed.filter(|placed| placed.list == list.id) {
            Some(placed) => self.add_placed(key, placed),
            None => self.add(&list, key, vector),
        }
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
                let keys = self.members(id)?;
                for (key, vector) in self.dissolve(id, keys)? {
                    let list = self.nearest_or_new(&vector);
                    self.add(&list, key, &vector);
                }
            }
        }
        let changes = self.changes.into_iter();
        Ok((
            Arc::unwrap_or_clone(self.directory),
            changes
                .map(|(id, members)| (id, Arc::unwrap_or_clone(members)))
                .collect(),
            self.last_id,
        ))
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
        Arc::make_mut(&mut self.directory).push(list.clone());
        list
    }

    fn resize(&mut self, id: u64, size: impl FnOnce(u32) -> u32) {
        if let Some(list) = Arc::make_mut(&mut self.directory).get_mut(id) {
            (list.size, list.version) = (size(list.size), self.version);
        }
    }

    /// Only an insert ever causes a split, so a member moves only to a list with room.
    fn has_room(&self, id: u64) -> bool {
        let list = self.directory.get(id);
        list.is_some_and(|list| list.size < LIST_MAX)
    }

    fn add(&mut self, list: &List, key: S::Key, vector: &[f32]) {
        self.add_placed(key, Placement::new(list, vector));
    }

    fn add_placed(&mut self, key: S::Key, Placement { list, code }: Placement) {
        Arc::make_mut(self.changes.entry(list).or_default()).insert(key, Some(code));
        self.resize(list, |size| size.saturating_add(1));
    }

    fn take(&mut self, id: u64, key: S::Key) {
        let changes = Arc::make_mut(self.changes.entry(id).or_default());
        if id > self.version {
            changes.remove(&key);
        } else {
            changes.insert(key, None);
        }
        self.resize(id, |size| size.saturating_sub(1));
    }

    fn state_of(&self, id: u64) -> ListState<S::Key> {
        ListState {
            id,
            is_stored: id <= self.version,
            changes: self.changes.get(&id).cloned().unwrap_or_default(),
        }
    }

    fn correct_size(&mut self, id: u64, members: usize) {
        let size = u32::try_from(members).expect("long lists are split");
        self.resize(id, |_| size);
    }

    /// The members of a list by now. It corrects the size.
    fn members(&mut self, id: u64) -> Result<Vec<S::Key>, S::Error> {
        let members = self.state_of(id).read_members(&*self.store)?;
        self.correct_size(id, members.len());
        Ok(members.into_iter().map(|(key, _)| key).collect())
    }

    /// Removes a list with these members, and returns those that have a vector.
    fn dissolve(&mut self, id: u64, keys: Vec<S::Key>) -> Result<Vectors<S::Key>, S::Error> {
        let (store, items) = (Arc::clone(&self.store), Arc::<[S::Key]>::from(&keys[..]));
        let read = move |key: &S::Key| store.vector(key);
        let found = self.threads.map_items(items, VECTORS_PER_TASK, read)?;
        let mut vectors = Vec::new();
        for (key, vector) in keys.into_iter().zip(found) {
            self.reads_left -= 1;
            vectors.extend(vector.map(|vector| (key.clone(), vector)));
            self.take(id, key);
        }
        Arc::make_mut(&mut self.directory).remove(id);
        Ok(vectors)
    }

    fn split(&mut self, full: &List) -> Result<(), S::Error> {
        let keys = self.members(full.id)?;
        if keys.len() <= LIST_MAX as usize {
            return Ok(());
        }
        let members = self.dissolve(full.id, keys)?;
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
        let [first, second] = &halves;
        let sided = members.into_iter().zip(sides).map(|((key, vector), side)| {
            let own = if side { second } else { first };
            (key, vector, List::clone(own))
        });
        self.distribute(sided.collect(), &neighbours)?;
        self.attract(&neighbours, &halves)
    }

    /// Adds each vector to its own half of a split, or to a neighbour that is nearer.
    fn distribute(
        &mut self,
        members: Arc<[Sided<S::Key>]>,
        neighbours: &[List],
    ) -> Result<(), S::Error> {
        let others = neighbours.to_vec();
        let place = move |(_, vector, own): &Sided<S::Key>| {
            let list = nearer(own, &others, vector, |other| other.size < LIST_MAX);
            Ok::<_, S::Error>(Placement::new(list.unwrap_or(own), vector))
        };
        let placed = self
            .threads
            .map_items(Arc::clone(&members), 2 * VECTORS_PER_TASK, place)?;
        for ((key, vector, own), placed) in members.iter().zip(placed) {
            if placed.list == own.id || self.has_room(placed.list) {
                self.add_placed(key.clone(), placed);
            } else {
                let list = nearer(own, neighbours, vector, |other| self.has_room(other.id));
                self.add(list.unwrap_or(own), key.clone(), vector);
            }
        }
        Ok(())
    }

    /// Moves the members of the neighbours that are nearer to one of the new lists.
    fn attract(&mut self, neighbours: &[List], halves: &[List; 2]) -> Result<(), S::Error> {
        let (store, targets) = (Arc::clone(&self.store), halves.clone());
        let screen = move |(list, state): &(List, ListState<S::Key>)| {
            let members = state.read_members(&*store);
            members.map(|members| (members.len(), likely_to_move(&members, list, &targets)))
        };
        let states: Arc<[_]> = neighbours
            .iter()
            .map(|list| (list.clone(), self.state_of(list.id)))
            .collect();
        let screened = self.threads.map_items(states, 1, screen)?;
        let mut likely = Vec::new();
        for (list, (size, keys)) in neighbours.iter().zip(screened) {
            self.correct_size(list.id, size);
            likely.extend(keys.into_iter().map(|key| (list.clone(), key)));
        }
        let likely = Arc::<[(List, S::Key)]>::from(likely);
        let (store, targets) = (Arc::clone(&self.store), halves.clone());
        let decide = move |(list, key): &(List, S::Key)| {
            store.vector(key).map(|found| {
                let Some(vector) = found else {
                    return Attracted::Gone;
                };
                match nearer(list, &targets, &vector, |_| true) {
                    Some(half) => Attracted::Moves(Placement::new(half, &vector)),
                    None => Attracted::Stays,
                }
            })
        };
        let decided = self
            .threads
            .map_items(Arc::clone(&likely), VECTORS_PER_TASK, decide)?;
        for ((list, key), attracted) in likely.iter().zip(decided) {
            self.reads_left -= 1;
            match attracted {
                Attracted::Gone => self.take(list.id, key.clone()),
                Attracted::Moves(placed) if self.has_room(placed.list) => {
                    self.take(list.id, key.clone());
                    self.add_placed(key.clone(), placed);
                }
                Attracted::Moves(_) | Attracted::Stays => {}
            }
        }
        Ok(())
    }
}

/// The nearest of `others` that is nearer than `own`, and that `accepts` takes.
fn nearer<'l>(
    own: &List,
    others: &'l [List],
    vector: &[f32],
    accepts: impl Fn(&List) -> bool,
) -> Option<&'l List> {
    let mut best = (squared_distance(vector, &own.centroid), None);
    for other in others {
        let distance = squared_distance(vector, &other.centroid);
        if distance < best.0 && accepts(other) {
            best = (distance, Some(other));
        }
    }
    best.1
}

/// The members of a list that may be nearer to one of two others. Their codes say which are worth reading.
fn likely_to_move<K: Clone>(members: &[(K, Code)], list: &List, halves: &[List; 2]) -> Vec<K> {
    let mut codes = Codes::new(list.centroid.len());
    for (_, code) in members {
        codes.push(code.as_bytes());
    }
    let mut likely = Vec::new();
    for half in halves {
        let estimator = Estimator::new(Similarity::Euclidean, &half.centroid, &list.centroid, 0.5);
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
    let found = likely.into_iter().filter_map(|at| members.get(at));
    found.map(|(key, _)| key.clone()).collect()
}
