//! What a seed does. It follows from the seed alone.

use node_env::{Rng as _, SeededRng};

use crate::point_in_time;

/// A kind of objects in the location.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Root,
    BackupSchema,
    Manifests,
    Data,
    Writes,
    ArchivedSchema,
    Members,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Deleted(Kind),
    Damaged(Kind),
    DeletedFolder,
    DeletedMarker,
    DeletedKeyring,
    LostKey,
}

/// The last two need encryption.
const FAULTS: [(Fault, &str); 18] = [
    (Fault::Deleted(Kind::Root), "deleted-root"),
    (Fault::Deleted(Kind::BackupSchema), "deleted-backup-schema"),
    (Fault::Deleted(Kind::Manifests), "deleted-manifests"),
    (Fault::Deleted(Kind::Data), "deleted-data"),
    (Fault::Deleted(Kind::Writes), "deleted-writes"),
    (
        Fault::Deleted(Kind::ArchivedSchema),
        "deleted-archived-schema",
    ),
    (Fault::Deleted(Kind::Members), "deleted-members"),
    (Fault::Damaged(Kind::Root), "damaged-root"),
    (Fault::Damaged(Kind::BackupSchema), "damaged-backup-schema"),
    (Fault::Damaged(Kind::Manifests), "damaged-manifests"),
    (Fault::Damaged(Kind::Data), "damaged-data"),
    (Fault::Damaged(Kind::Writes), "damaged-writes"),
    (
        Fault::Damaged(Kind::ArchivedSchema),
        "damaged-archived-schema",
    ),
    (Fault::Damaged(Kind::Members), "damaged-members"),
    (Fault::DeletedFolder, "deleted-folder"),
    (Fault::DeletedMarker, "deleted-marker"),
    (Fault::DeletedKeyring, "deleted-keyring"),
    (Fault::LostKey, "lost-key"),
];

impl Fault {
    const fn is_damage(self) -> bool {
        matches!(self, Self::Damaged(_))
    }
}

/// The nodes that go down together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    Rack,
    DataCenter,
}

/// The data center and the rack of a node.
pub(crate) type Place = (&'static str, &'static str);

const RACKS: [Place; 5] = [
    ("east", "a"),
    ("east", "b"),
    ("east", "c"),
    ("east", "b"),
    ("east", "c"),
];
const DATA_CENTERS: [Place; 5] = [
    ("east", "a"),
    ("east", "b"),
    ("east", "c"),
    ("west", "d"),
    ("west", "e"),
];

#[derive(Debug)]
pub(crate) struct Plan {
    /// Only its seed, its skew and its encryption count.
    pub(crate) site: point_in_time::Plan,
    pub(crate) faults: Vec<Fault>,
    pub(crate) outage: Option<Outage>,
    /// Whether the outage ends before the faults.
    pub(crate) has_return: bool,
    pub(crate) changes_columns: bool,
    /// Whether the operator leaves it to the cluster to ask for a backup.
    pub(crate) is_healing: bool,
}

impl Plan {
    pub(crate) fn of(seed: u64) -> Self {
        let mut rng = SeededRng::new(seed).fork("restorable");
        let mut site = point_in_time::Plan::of(seed);
        site.has_view = false;
        let kinds = FAULTS.len() - if site.is_encrypted { 0 } else { 2 };
        let count = rng.between(1, 4);
        let mut faults = Vec::from_iter((0..count).map(|_| FAULTS[rng.index(kinds)].0));
        let has_damage = faults.iter().any(|fault| fault.is_damage());
        // No verification runs without the marker.
        faults.retain(|fault| !has_damage || *fault != Fault::DeletedMarker);
        let outage = match rng.below(8) {
            0 => Some(Outage::Rack),
            1 => Some(Outage::DataCenter),
            _ => None,
        };
        Self {
            site,
            faults,
            outage,
            has_return: rng.one_in(3) && outage.is_some(),
            changes_columns: rng.one_in(3),
            // A further verification could rule out that backup, and the next one comes only after ten minutes.
            is_healing: rng.one_in(8) && !has_damage,
        }
    }

    pub(crate) fn has(&self, fault: Fault) -> bool {
        self.faults.contains(&fault)
    }

    pub(crate) fn has_damage(&self) -> bool {
        self.faults.iter().any(|fault| fault.is_damage())
    }

    /// Whether a base backup may lose some replicas, or some tables.
    pub(crate) fn strikes_replicas(&self) -> bool {
        let kinds = [Kind::Manifests, Kind::Data].into_iter();
        let mut faults = kinds.flat_map(|kind| [Fault::Deleted(kind), Fault::Damaged(kind)]);
        self.has(Fault::DeletedFolder) || faults.any(|fault| self.has(fault))
    }

    /// One for each node.
    pub(crate) fn places(&self) -> Vec<Place> {
        match self.outage {
            None => RACKS[..3].to_vec(),
            Some(Outage::Rack) => RACKS.to_vec(),
            Some(Outage::DataCenter) => DATA_CENTERS.to_vec(),
        }
    }

    pub(crate) fn replication(&self) -> &'static str {
        match self.outage {
            Some(Outage::DataCenter) => {
                "{'class': 'NetworkTopologyStrategy', 'east': 3, 'west': 2}"
            }
            Some(Outage::Rack) | None => "{'class': 'NetworkTopologyStrategy', 'east': 3}",
        }
    }

    /// Each word of `--with`, and whether this plan has it.
    fn marked_words(&self) -> Vec<(&'static str, bool)> {
        let mut words = Vec::from(FAULTS.map(|(fault, word)| (word, self.has(fault))));
        words.extend([
            ("rack", self.outage == Some(Outage::Rack)),
            ("data-center", self.outage == Some(Outage::DataCenter)),
            ("return", self.has_return),
            ("healing", self.is_healing),
            ("columns", self.changes_columns),
            ("skew", self.site.skew_micros > 0),
            ("encryption", self.site.is_encrypted),
        ]);
        words
    }

    pub(crate) fn vocabulary() -> Vec<&'static str> {
        let words = Self::of(0).marked_words();
        words.into_iter().map(|(word, _)| word).collect()
    }

    pub(crate) fn has_all(&self, wanted: &[&str]) -> bool {
        let words = self.marked_words();
        let is_there = |word: &str| words.iter().any(|one| one.1 && one.0 == word);
        wanted.iter().copied().all(is_there)
    }
}
