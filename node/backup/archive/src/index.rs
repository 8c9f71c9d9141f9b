//! What a location has of one timeline.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::TryStreamExt as _;
use futures_util::future::try_join_all;
use node_cluster::HexId;
use node_env::ColdSort as _;
use node_repository::{Error, Fault, Location, Repository};

use crate::base::Base;
use crate::chain::{Chain, Gap};
use crate::format::Blocks;
use crate::members::Members;
use crate::names::{self, Document, FOLDER, Item, Kind};
use crate::runs::{Run, Runs};

/// So many chains are listed at once. Each gains thousands of names a day, and the pages of one listing come one after the other.
pub(crate) const CHAINS_AT_ONCE: usize = 32;

/// The listing of a directory sorts up to 14 MB of names at a time.
const DIRECTORY_CHAINS_AT_ONCE: usize = 4;

/// The summary of a timeline. It grows with the nodes, the gaps and the changes of the schema, and not with the writes.
#[derive(Clone, Debug)]
pub struct Index {
    pub(crate) timeline: HexId,
    chains: BTreeMap<HexId, Chain>,
    /// By their change of group 0: since when each is in effect, and its length if the listing has it.
    documents: BTreeMap<(Document, i64), (i64, Option<u64>)>,
    /// Since when each is in effect, ascending.
    pub(crate) members: Vec<(i64, Members)>,
    /// Since when each document of the members that cannot be read is in effect, and its error.
    bad_members: Vec<(i64, Error)>,
}

/// Reads a shared document whose length the listing has given.
pub(crate) async fn read_document(
    repository: &Repository,
    name: &str,
    bytes: Option<u64>,
) -> Result<Vec<u8>, Error> {
    // A listing may pass the documents before a node writes one, and the chains after it.
    let bytes = match bytes {
        Some(bytes) => bytes,
        None => repository.head(name).await?.map_or(0, |one| one.bytes),
    };
    let document = Blocks::get(repository, name, bytes).await?.into_document();
    document.map_err(|error| repository.error(error.fault, name, &error))
}

pub(crate) async fn read_members(
    repository: &Repository,
    name: &str,
    bytes: Option<u64>,
) -> Result<Members, Error> {
    let json = read_document(repository, name, bytes).await?;
    serde_json::from_slice(&json)
        .map_err(|error| repository.error(Fault::Damaged, name, format!("it is damaged: {error}")))
}

/// The nodes that have a chain in a timeline, ascending.
pub(crate) async fn hosts(repository: &Repository, timeline: HexId) -> Result<Vec<HexId>, Error> {
    let folder = format!("{FOLDER}/{timeline}/nodes");
    let (mut objects, mut found) = (repository.list(&folder, None), BTreeSet::new());
    while let Some(object) = objects.try_next().await? {
        if let Some((_, Item::Entry(host, _))) = names::parse(&object.name)
            && found.insert(host)
        {
            objects = repository.list(&folder, Some(&format!("{folder}/{host}/~")));
        }
    }
    Ok(Vec::from_iter(found))
}

/// What one folder of a timeline has, and its runs for a restore from a base to a time.
async fn list_folder(
    repository: &Repository,
    timeline: HexId,
    folder: String,
    restore: Option<(Base, i64)>,
) -> Result<(Index, Vec<Run>), Error> {
    let mut index = Index::new(timeline);
    let mut runs = restore.map(|(base, time)| Runs::after(base, time));
    let mut objects = repository.list(&format!("{FOLDER}/{timeline}/{folder}"), None);
    while let Some(object) = objects.try_next().await? {
        if let Some((_, item)) = names::parse(&object.name) {
            index.add(item, object.bytes);
            if let (Some(runs), Item::Entry(_, entry)) = (runs.as_mut(), item) {
                runs.add(entry, object.name, object.bytes);
            }
        }
    }
    Ok((index, runs.map(Runs::finish).unwrap_or_default()))
}

impl Index {
    pub(crate) const fn new(timeline: HexId) -> Self {
        Self {
            timeline,
            chains: BTreeMap::new(),
            documents: BTreeMap::new(),
            members: Vec::new(),
            bad_members: Vec::new(),
        }
    }

    /// Lists a timeline, and reads one small object for each change of its members.
    ///
    /// # Errors
    /// The location fails. Such an object that is missing or damaged only ends the span.
    pub async fn load(repository: &Repository, timeline: HexId) -> Result<Self, Error> {
        Ok(Self::load_with_runs(repository, timeline, None).await?.0)
    }

    /// Also returns the objects of a restore from a base to a time, as at most a few hundred runs for each node. Both come from one
    /// listing, so the runs lack no object unless the index shows a gap for it.
    ///
    /// # Errors
    /// As [`Self::load`].
    pub async fn load_with_runs(
        repository: &Repository,
        timeline: HexId,
        restore: Option<(Base, i64)>,
    ) -> Result<(Self, Vec<Run>), Error> {
        let (mut index, _) = list_folder(repository, timeline, "members".to_owned(), None).await?;
        let (all, mut runs) = (hosts(repository, timeline).await?, Vec::new());
        let at_once = if Location::new(repository.name()).is_directory() {
            DIRECTORY_CHAINS_AT_ONCE
        } else {
            CHAINS_AT_ONCE
        };
        for some in all.chunks(at_once) {
            let mut listings = Vec::new();
            for host in some {
                let folder = format!("nodes/{host}");
                listings.push(list_folder(repository, timeline, folder, restore));
            }
            for (chain, own) in try_join_all(listings).await? {
                index.absorb(chain);
                runs.extend(own);
            }
        }
        let (schemas, _) = list_folder(repository, timeline, "schema".to_owned(), None).await?;
        index.absorb(schemas);
        let listed = index.documents.iter();
        let listed = listed.filter(|(key, _)| key.0 == Document::Members);
        let listed = Vec::from_iter(listed.map(|(key, value)| (key.1, value.0, value.1)));
        for (change, at, bytes) in listed {
            let name = Document::Members.name(timeline, change);
            let members = match read_members(repository, &name, bytes).await {
                Ok(members) => members,
                Err(error) if error.fault.is_of_object() => {
                    index.bad_members.push((at, error));
                    continue;
                }
                Err(error) => return Err(error),
            };
            // A later state replaces all before it, also if a clock has dated them later.
            index.members.retain(|earlier| earlier.0 < at);
            index.members.push((at, members));
        }
        Ok((index, runs))
    }

    /// Adds the listing of another folder.
    fn absorb(&mut self, other: Self) {
        self.chains.extend(other.chains);
        for (key, (at, bytes)) in other.documents {
            let known = self.documents.entry(key).or_insert((at, bytes));
            *known = (known.0.min(at), known.1.or(bytes));
        }
    }

    pub(crate) fn add(&mut self, item: Item, bytes: u64) {
        match item {
            Item::Shared(document, change) => {
                let known = self.documents.entry((document, change));
                known.or_insert((change, None)).1 = Some(bytes);
            }
            Item::Entry(host, entry) => {
                self.chains.entry(host).or_default().add(entry);
                if let Kind::Refers {
                    document,
                    change,
                    at,
                } = entry.kind
                {
                    let known = self.documents.entry((document, change));
                    let known = known.or_insert((change, None));
                    known.0 = known.0.min(at);
                }
            }
        }
    }

    /// The change of group 0 that names the schema of a time.
    #[must_use]
    pub fn schema_change_at(&self, time: i64) -> Option<i64> {
        self.schema_document_at(time).map(|(change, _)| change)
    }

    /// Since when the schema of a time is in effect.
    #[must_use]
    pub fn schema_start_at(&self, time: i64) -> Option<i64> {
        self.schema_document_at(time).map(|(_, start)| start)
    }

    fn schema_document_at(&self, time: i64) -> Option<(i64, i64)> {
        let mut documents = self.documents.iter();
        let found = documents.rfind(|(key, value)| key.0 == Document::Schema && value.0 <= time);
        found.map(|(key, value)| (key.1, value.0))
    }

    /// The time from which on [`Self::schema_change_at`] gives the same as at `time`, which is never later.
    #[must_use]
    pub fn schema_since(&self, time: i64) -> i64 {
        let mut documents = self.documents.iter();
        let found = documents.rfind(|(key, value)| key.0 == Document::Schema && value.0 <= time);
        found.map_or(i64::MIN, |(_, value)| value.0)
    }

    /// The schema that was in effect at a time, as `node_snapshot::decode_archived_schema` reads it.
    ///
    /// # Errors
    /// The location fails, or the schema is missing or damaged.
    pub async fn schema_at(&self, repository: &Repository, time: i64) -> Result<Vec<u8>, Error> {
        let Some(change) = self.schema_change_at(time) else {
            let folder = format!("{FOLDER}/{}", self.timeline);
            return Err(repository.error(Fault::Missing, &folder, "it has no schema of that time"));
        };
        let listed = self.documents.get(&(Document::Schema, change));
        let name = Document::Schema.name(self.timeline, change);
        read_document(repository, &name, listed.and_then(|one| one.1)).await
    }

    /// Whether any document of the members can be read. Otherwise it restores no time.
    #[must_use]
    pub fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    /// Whether the span of a table can differ from that of the others in its keyspace.
    #[must_use]
    pub fn names_table(&self, table: HexId) -> bool {
        self.members.iter().any(|(_, members)| {
            let mut placement = members.placement.iter();
            members.imports.contains_key(&table)
                || placement.any(|one| one.tables.contains_key(&table))
        })
    }

    /// The errors of the documents of the members that cannot be read.
    pub fn bad_members(&self) -> impl Iterator<Item = &Error> {
        self.bad_members.iter().map(|(_, error)| error)
    }

    /// Reads all documents, and returns the errors of those that cannot be read, and whether one of these is still in effect.
    ///
    /// # Errors
    /// The location fails.
    pub async fn verify_documents(
        &self,
        repository: &Repository,
    ) -> Result<(Vec<Error>, bool), Error> {
        let (mut bad, mut is_last_bad) = (Vec::new(), BTreeMap::new());
        for (&(document, change), &(_, bytes)) in &self.documents {
            let name = document.name(self.timeline, change);
            let error = match read_document(repository, &name, bytes).await {
                Ok(_) => None,
                // A command has pruned it since the listing.
                Err(error) if error.fault == Fault::Missing && bytes.is_some() => None,
                Err(error) if error.fault.is_of_object() => Some(error),
                Err(error) => return Err(error),
            };
            is_last_bad.insert(document, error.is_some());
            bad.extend(error);
        }
        Ok((bad, is_last_bad.into_values().any(|is_bad| is_bad)))
    }

    /// The first time from `start` on whose members are unknown, and why. Nothing says whose writes and which imports it has.
    #[must_use]
    pub fn members_end(&self, start: i64) -> Option<&(i64, Error)> {
        let is_replaced =
            |at: i64| (self.members.iter()).any(|next| at < next.0 && next.0 <= start);
        let in_effect = self.bad_members.iter().filter(|one| !is_replaced(one.0));
        in_effect.min_by_key(|one| one.0)
    }

    /// No chain goes beyond this time.
    #[must_use]
    pub fn end(&self) -> i64 {
        let ends = self.chains.values().map(Chain::end);
        ends.max().unwrap_or(i64::MIN)
    }

    /// The gaps that a restore from `base` meets, of all nodes for as long as each was a member, by their first times.
    pub(crate) fn gaps_after(&self, base: &Base) -> Vec<Gap> {
        let mut terms = BTreeMap::<HexId, Vec<(i64, i64, &str)>>::new();
        for (position, (at, members)) in self.members.iter().enumerate() {
            let from = if position == 0 { i64::MIN } else { *at };
            let next = self.members.get(position + 1);
            let until = next.map_or(i64::MAX, |next| next.0);
            for (host, address) in &members.nodes {
                let terms = terms.entry(*host).or_default();
                match terms.last_mut() {
                    Some(term) if term.1 == from => *term = (term.0, until, address.as_str()),
                    Some(_) | None => terms.push((from, until, address.as_str())),
                }
            }
        }
        let (mut gaps, empty) = (Vec::new(), Chain::default());
        for (host, terms) in terms {
            for (from, until, cause) in self.chains.get(&host).unwrap_or(&empty).gaps(base) {
                let within = terms.iter().filter(|term| from < term.1 && term.0 <= until);
                gaps.extend(within.map(|term| Gap {
                    host,
                    address: term.2.to_owned(),
                    from: from.max(term.0),
                    until: until.min(term.1),
                    cause,
                }));
            }
        }
        gaps.retain(|gap| gap.until >= base.replays_from());
        gaps.cold_sort_by_key(|gap| gap.from);
        gaps
    }
}
