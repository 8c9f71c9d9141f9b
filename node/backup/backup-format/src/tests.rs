//! Names, audits, verifications and prunes on a simulated location.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use node_env::simulation::runtime;
use node_env::spawn::SimSpawnOptions;
use node_env::{Rng as _, SeededRng, SimMachine};
use node_repository::{Access, Location, Repository, SimStores, Stores as _};
use node_snapshot::{Catalog, Id};

use crate::{
    BackupId, Backups, Blob, Distrusted, Extent, ExtentWriter, Missing, NodeManifest, Part,
    PartRef, Range, Root, SavedNode, SavedSchema, Uploaded, audit, expire, follow, fuzz_manifests,
    names, pin, sweep, unpin, verify, verify_earlier, verify_earlier_documents,
};

const HOST: Id = Id(7);

/// The text pins the names of the fields.
const PART: &str = r#"{"ranges":[{"table":"00000000000000000000000000000001","first":-1,"last":2,"space":1024,"format":"f","blobs":[{"id":"00000000000000000000000000000002","extents":[{"object":"00000000000000010000000000000003","offset":4,"bytes":5,"checksum":"00000000000000000000000000000006"}]}]}],"unread":[]}"#;

struct Fixture {
    stores: SimStores,
    location: Location,
    backups: Backups,
}

fn no_pause(_: u64) -> Duration {
    Duration::ZERO
}

impl Fixture {
    async fn new() -> Self {
        let clock = SimMachine::new(1, SimSpawnOptions::default()).clock.clone();
        let (stores, location) = (SimStores::new(1, clock), Location::new("/backups"));
        let store = stores.open(&location, true).await.unwrap();
        let opening = Repository::open(store, &location, None, Access::Create, stores.random());
        let mut backups = Backups::new(opening.await.unwrap());
        backups.window = 2;
        Self {
            stores,
            location,
            backups,
        }
    }

    /// Writes three objects.
    async fn write(&self, id: BackupId) -> Vec<Extent> {
        let (count, mut extents) = (Cell::new(0_u64), Vec::new());
        let new_object = || id.object(count.replace(count.get() + 1));
        let mut writer = ExtentWriter::new(&self.backups, HOST, &new_object);
        for byte in 0..3 {
            let data = Bytes::from(vec![byte; 100]);
            let checksum = Id::checksum(&data);
            extents.push(writer.add(data, checksum).await.unwrap());
            writer.flush().await.unwrap();
        }
        extents
    }

    async fn commit(&self, id: BackupId, extents: Vec<Extent>) -> (SavedNode, PartRef) {
        let range = Range {
            table: Id(1),
            first: i64::MIN,
            last: i64::MAX,
            space: 1024,
            format: None,
            dictionaries: Vec::new(),
            blobs: vec![Blob { id: Id(2), extents }],
        };
        let name = PartRef {
            backup: id,
            first: (range.table, range.first),
            last: (range.table, range.last),
            unique: 3,
            bytes: 0,
        };
        let part = Part {
            ranges: vec![range],
            unread: Vec::new(),
        };
        let name = self.backups.write_part(HOST, name, &part).await.unwrap();
        let manifest = NodeManifest { parts: vec![name] };
        let written = self.backups.write_node((HOST, id, 4), &manifest).await;
        let node = SavedNode {
            host: HOST,
            address: String::new(),
            began_at: 0,
            ended_at: 0,
            is_partial: false,
            uploaded: Uploaded {
                manifest: 4,
                manifest_bytes: written.unwrap(),
                bytes: 0,
                new_bytes: 0,
            },
        };
        let root = Root {
            id,
            cluster: String::new(),
            began_at: 0,
            ended_at: 0,
            group0_time: 0,
            timeline: None,
            keyspaces: Vec::new(),
            tables: 1,
            nodes: vec![node.clone()],
            left_out: Vec::new(),
            missing: Vec::new(),
            lacks_undelivered: false,
            lacks_cut: false,
            warnings: Vec::new(),
        };
        let schema = SavedSchema {
            roles: Vec::new(),
            catalog: Catalog::default(),
            replicas: std::collections::BTreeMap::new(),
        };
        self.backups.commit(&root, &schema).await.unwrap();
        (node, name)
    }

    fn set(&self, extent: &Extent, bytes: Option<Bytes>) {
        let name = names::data(HOST, extent.object);
        self.stores.set(&self.location, &name, bytes);
    }
}

#[test]
fn a_prune_spares_what_is_shared_pinned_or_newer_than_the_last_backup() {
    runtime(1).block_on(async {
        let fixture = Fixture::new().await;
        let (backups, [old, failed, new, running]) =
            (&fixture.backups, [1, 2, 3, 4].map(BackupId::at));
        let first = fixture.write(old).await;
        fixture.commit(old, first.clone()).await;
        fixture.write(failed).await;
        let mut second = fixture.write(new).await;
        second.extend(first.last());
        let (node, _) = fixture.commit(new, second).await;
        fixture.write(running).await;
        assert_eq!(backups.hosts().await.unwrap(), [HOST]);

        pin(backups, old, Id(9)).await.unwrap();
        let kept = expire(backups, &|_| true).await.unwrap();
        assert_eq!(kept.ids(), [old, new]);
        let swept = sweep(backups, HOST, &kept, &no_pause).await.unwrap();
        assert_eq!(swept.objects, 3);

        unpin(backups, old, Id(9)).await.unwrap();
        let later = expire(backups, &|_| true).await.unwrap();
        assert_eq!(later.ids(), [new]);
        // A sweep that comes late no longer knows what its backups use.
        assert!(sweep(backups, HOST, &kept, &no_pause).await.is_err());
        let swept = sweep(backups, HOST, &later, &no_pause).await.unwrap();
        assert_eq!(swept.objects, 2);
        let found = verify(backups, new, &node, false, &no_pause).await.unwrap();
        assert_eq!((found.bytes, found.bad_objects), (400, 0));
        assert!(pin(backups, old, Id(9)).await.is_err());
    });
}

#[test]
fn a_prune_keeps_the_newest_backup_that_has_all_replicas() {
    runtime(1).block_on(async {
        let fixture = Fixture::new().await;
        let (backups, ids) = (&fixture.backups, [1, 2, 3, 4].map(BackupId::at));
        let [_, whole, _, newest] = ids;
        for id in ids {
            fixture.commit(id, Vec::new()).await;
            let mut root = backups.root(id).await.unwrap();
            root.nodes.first_mut().unwrap().is_partial = id > whole;
            backups.write(&names::root(id), &root).await.unwrap();
        }
        let kept = expire(backups, &|_| true).await.unwrap();
        assert_eq!(kept.ids(), [whole, newest]);
    });
}

#[test]
fn a_prune_keeps_for_each_table_the_last_backup_that_has_it_whole() {
    runtime(1).block_on(async {
        let fixture = Fixture::new().await;
        let (backups, ids) = (&fixture.backups, [1, 2, 3, 4, 5].map(BackupId::at));
        let lacking: [&[u128]; 5] = [&[], &[], &[1], &[1, 2], &[1, 2]];
        for (id, tables) in ids.into_iter().zip(lacking) {
            fixture.commit(id, Vec::new()).await;
            let mut root = backups.root(id).await.unwrap();
            root.nodes.first_mut().unwrap().is_partial = true;
            root.missing.extend(tables.iter().map(|table| Missing {
                table: Id(*table),
                name: String::new(),
                tokens: vec![(0, 0)],
            }));
            backups.write(&names::root(id), &root).await.unwrap();
        }
        let kept = expire(backups, &|_| true).await.unwrap();
        assert_eq!(kept.ids(), [2, 3, 5].map(BackupId::at));
    });
}

#[test]
fn a_prune_keeps_a_backup_with_an_unreadable_root_until_a_later_one_has_all_replicas() {
    runtime(1).block_on(async {
        let fixture = Fixture::new().await;
        let backups = &fixture.backups;
        let [whole, unreadable, partial, next] = [1, 2, 3, 4].map(BackupId::at);
        for id in [whole, unreadable, partial] {
            fixture.commit(id, Vec::new()).await;
        }
        let mut root = backups.root(partial).await.unwrap();
        root.nodes.first_mut().unwrap().is_partial = true;
        backups.write(&names::root(partial), &root).await.unwrap();
        let garbled = Bytes::from_static(b"garbled");
        backups
            .put(&names::root(unreadable), garbled)
            .await
            .unwrap();
        let kept = expire(backups, &|_| true).await.unwrap();
        assert_eq!(kept.ids(), [whole, unreadable, partial]);

        fixture.commit(next, Vec::new()).await;
        assert_eq!(expire(backups, &|_| true).await.unwrap().ids(), [next]);
    });
}

#[test]
fn a_prune_stops_at_a_pinned_backup_whose_root_another_prune_has_taken() {
    runtime(1).block_on(async {
        let fixture = Fixture::new().await;
        let (backups, [old, new]) = (&fixture.backups, [1, 2].map(BackupId::at));
        for id in [old, new] {
            fixture.commit(id, Vec::new()).await;
        }
        pin(backups, old, Id(9)).await.unwrap();
        backups.delete(&names::root(old)).await.unwrap();
        expire(backups, &|_| false).await.unwrap_err();
        backups.schema(old).await.unwrap();
        // A reader that finds the backup gone leaves no pin.
        pin(backups, old, Id(9)).await.unwrap_err();
        expire(backups, &|_| false).await.unwrap();
    });
}

#[test]
fn a_root_that_comes_late_stops_prunes_until_the_running_backup_is_complete() {
    runtime(1).block_on(async {
        let fixture = Fixture::new().await;
        let (backups, [old, late, running]) = (&fixture.backups, [1, 2, 3].map(BackupId::at));
        assert!(follow(backups, old, None).await.unwrap());
        let shared = fixture.write(old).await;
        fixture.commit(old, shared.clone()).await;
        assert!(follow(backups, running, Some(old)).await.unwrap());
        assert_eq!(expire(backups, &|_| true).await.unwrap().ids(), [old]);

        fixture.commit(late, Vec::new()).await;
        expire(backups, &|_| true).await.unwrap_err();
        assert!(!follow(backups, running, Some(old)).await.unwrap());
        fixture.commit(running, shared).await;
        let kept = expire(backups, &|_| true).await.unwrap();
        assert_eq!(kept.ids(), [running]);
        let swept = sweep(backups, HOST, &kept, &no_pause).await.unwrap();
        assert_eq!(swept.objects, 0);
    });
}

#[test]
fn earlier_backups_are_verified_with_one_read_of_what_they_share() {
    runtime(1).block_on(async {
        let fixture = Fixture::new().await;
        let (backups, [old, new, last]) = (&fixture.backups, [1, 2, 3].map(BackupId::at));
        let first = fixture.write(old).await;
        fixture.commit(old, first.clone()).await;
        let mut second = fixture.write(new).await;
        second.extend(first.last());
        fixture.commit(new, second).await;
        fixture.commit(last, fixture.write(last).await).await;
        let found = verify_earlier(backups, last, &[HOST], &no_pause)
            .await
            .unwrap();
        assert_eq!((found.bytes, found.bad_objects), (600, 0));

        fixture.set(first.first().unwrap(), None);
        let found = verify_earlier(backups, last, &[HOST], &no_pause)
            .await
            .unwrap();
        assert_eq!((found.bytes, found.bad_objects), (500, 1));
        backups.delete(&names::schema(new)).await.unwrap();
        let found = verify_earlier_documents(backups, last).await.unwrap();
        assert_eq!(found.bad_objects, 1);
    });
}

#[test]
fn missing_and_damaged_objects_are_distrusted() {
    runtime(1).block_on(async {
        let fixture = Fixture::new().await;
        let (backups, [id, next]) = (&fixture.backups, [1, 2].map(BackupId::at));
        let extents = fixture.write(id).await;
        let (node, part) = fixture.commit(id, extents.clone()).await;
        assert_eq!(backups.parts_after(HOST, None, 9).await.unwrap(), [part]);
        assert!(
            backups
                .parts_after(HOST, Some(id), 9)
                .await
                .unwrap()
                .is_empty()
        );
        let refused = |distrusted: &Distrusted| {
            Vec::from_iter(extents.iter().map(|extent| distrusted.refuses(extent)))
        };
        let (mut distrusted, parts) =
            (Distrusted::load(backups, HOST, next).await.unwrap(), [part]);
        assert!(
            audit(backups, HOST, &parts, &mut distrusted, &no_pause)
                .await
                .unwrap()
        );

        fixture.set(extents.last().unwrap(), None);
        assert!(
            !audit(backups, HOST, &parts, &mut distrusted, &no_pause)
                .await
                .unwrap()
        );
        assert_eq!(refused(&distrusted), [false, false, true]);

        fixture.set(extents.first().unwrap(), Some(vec![9; 100].into()));
        assert!(
            !audit(backups, HOST, &parts, &mut distrusted, &no_pause)
                .await
                .unwrap()
        );
        assert_eq!(refused(&distrusted), [true; 3]);

        let found = verify(backups, id, &node, true, &no_pause).await.unwrap();
        assert_eq!((found.bytes, found.bad_objects), (100, 2));
        let recorded = Distrusted::load(backups, HOST, next).await.unwrap();
        assert_eq!(refused(&recorded), [true, false, false]);
    });
}

#[test]
fn names_and_parts_keep_their_text_and_survive_changed_bytes() {
    let part: Part = serde_json::from_str(PART).unwrap();
    assert_eq!(serde_json::to_string(&part).unwrap(), PART);
    assert_eq!(BackupId::at(1_500).to_string(), "19700101T000001.500Z");
    let mut rng = SeededRng::new(1);
    for _ in 0..2_000 {
        let id = BackupId::at(rng.next_u64().cast_signed() >> 15);
        assert_eq!(BackupId::parse(&id.to_string()), Some(id));
        let [a, b] = [rng.next_u64(), rng.next_u64()].map(|unique| id.object(unique));
        assert_eq!(BackupId::of_object(a), id);
        assert_eq!(a < b, names::data(HOST, a) < names::data(HOST, b));
        for text in [PART.to_owned(), id.to_string()] {
            let mut bytes = text.into_bytes();
            let at = rng.index(bytes.len());
            rng.fill(bytes.get_mut(at..=at).unwrap());
            fuzz_manifests(&bytes);
        }
    }
}
