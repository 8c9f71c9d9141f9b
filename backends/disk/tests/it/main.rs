//! The simulated disk: what crashes leave, how space is counted, and how damage shows. The adapters' tests cover the rest.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;
use std::path::Path;

use backend_disk::{Crash, DiskError, Guarantees, Mount, OpenFile, SECTOR, SimDisk, Tear};

const BOTH: [Guarantees; 2] = [Guarantees::SectorsAndOrder, Guarantees::Nothing];

fn at(path: &str) -> &Path {
    Path::new(path)
}

/// A disk with the durable file `/a`.
fn disk_with(bytes: &[u8], guarantees: Guarantees) -> (SimDisk, Mount, OpenFile) {
    let disk = SimDisk::new();
    let mount = Mount::new(&disk, guarantees);
    let file = mount.create(at("/a")).unwrap();
    file.write_at(0, bytes).unwrap();
    file.sync().unwrap();
    mount.sync_directory(at("/")).unwrap();
    (disk, mount, file)
}

fn read(disk: &SimDisk, path: &Path) -> Result<Vec<u8>, DiskError> {
    let file = Mount::new(disk, Guarantees::Nothing).open(path)?;
    let mut bytes = vec![1; file.size()?.try_into().unwrap()];
    assert_eq!(file.read_at(0, &mut bytes)?, bytes.len());
    Ok(bytes)
}

fn listing(disk: &SimDisk) -> String {
    let files = disk.files().into_iter().map(|file| {
        let text = String::from_utf8(read(disk, &file.path).unwrap()).unwrap();
        format!("{}={}", file.path.display(), text.replace('\0', "_"))
    });
    Vec::from_iter(files).join(" ")
}

/// All that power cuts make of a change of a disk whose `/a` holds `old`.
fn outcomes(guarantees: Guarantees, change: impl Fn(&SimDisk, &Mount, &OpenFile)) -> Vec<String> {
    let outcomes = (0..500).map(|seed| {
        let (disk, mount, file) = disk_with(b"old", guarantees);
        change(&disk, &mount, &file);
        // This makes nothing durable.
        disk.crash(Crash::Process);
        disk.crash(Crash::Power { seed });
        assert_eq!(file.sync(), Err(DiskError::Down));
        let lens = disk.files().into_iter().map(|file| (file.inode, file.len));
        let used: u64 = BTreeSet::from_iter(lens).iter().map(|(_, len)| len).sum();
        assert_eq!(disk.used_bytes(), used);
        listing(&disk)
    });
    Vec::from_iter(BTreeSet::from_iter(outcomes))
}

#[test]
fn a_sector_goes_back_to_one_of_its_versions() {
    let found = outcomes(Guarantees::SectorsAndOrder, |_, _, file| {
        file.write_at(0, b"AB").unwrap();
        file.write_at(1, b"XY").unwrap();
    });
    assert_eq!(found, ["/a=ABd", "/a=AXY", "/a=old"]);
}

#[test]
fn a_cut_that_is_lost_brings_the_bytes_back() {
    let found = outcomes(Guarantees::SectorsAndOrder, |_, _, file| {
        file.set_len(1).unwrap();
    });
    assert_eq!(found, ["/a=o", "/a=o__", "/a=old"]);
}

#[test]
fn changes_to_one_name_keep_their_order_only_if_that_is_guaranteed() {
    let [ordered, unordered] = BOTH.map(|guarantees| {
        outcomes(guarantees, |_, mount, _| {
            mount.rename(at("/a"), at("/b")).unwrap();
            mount.create(at("/a")).unwrap();
        })
    });
    assert_eq!(ordered, ["/a= /b=old", "/a=old", "/b=old"]);
    assert_eq!(unordered, ["/a=", "/a= /b=old", "/a=old", "/b=old"]);
}

#[test]
fn a_link_needs_the_syncs_of_both_directories() {
    let link = |synced: &[&str]| {
        outcomes(Guarantees::Nothing, |_, mount, _| {
            mount.create_directory(at("/d")).unwrap();
            mount.link(at("/a"), at("/d/a")).unwrap();
            let sync = |directory: &&str| mount.sync_directory(at(directory)).unwrap();
            synced.iter().for_each(sync);
        })
    };
    assert_eq!(link(&["/"]), ["/a=old", "/a=old /d/a=old"]);
    assert_eq!(link(&["/d"]), ["/a=old", "/a=old /d/a=old"]);
    assert_eq!(link(&["/", "/d"]), ["/a=old /d/a=old"]);
}

#[test]
fn after_a_failed_sync_only_what_is_written_again_is_safe() {
    let [sectors, bytes] = BOTH.map(|guarantees| {
        outcomes(guarantees, |_, _, file| {
            file.write_at(0, b"AB").unwrap();
            file.fail_sync().unwrap();
            file.write_at(1, b"X").unwrap();
            file.sync().unwrap();
        })
    });
    assert_eq!(sectors, ["/a=AXd"]);
    assert_eq!(bytes, ["/a=AXd", "/a=oXd"]);
}

#[test]
fn a_write_without_guarantees_can_lose_a_sector_in_its_middle() {
    let has_hole = |seed| {
        let (disk, _, file) = disk_with(&[1; 3 * SECTOR], Guarantees::Nothing);
        file.write_at(0, &[2; 3 * SECTOR]).unwrap();
        disk.crash(Crash::Power { seed });
        let bytes = read(&disk, at("/a")).unwrap();
        bytes.into_iter().step_by(SECTOR).eq([2, 1, 2])
    };
    assert!((0..500).any(has_hole));
}

#[test]
fn a_long_file_reads_as_it_was_written_and_cut() {
    let mut model = Vec::from_iter((0..200_000_u32).map(|at| (at % 251) as u8));
    let (disk, _, file) = disk_with(&model, Guarantees::Nothing);
    for len in [1 << 17, 70_000, 1 << 16, 0] {
        file.set_len(len as u64).unwrap();
        model.truncate(len);
        file.write_at(300_000, b"end").unwrap();
        model.resize(300_000, 0);
        model.extend(b"end");
        assert!(read(&disk, at("/a")).unwrap() == model, "{len}");
    }
}

#[test]
fn all_users_share_one_capacity() {
    let (disk, mount, file) = disk_with(b"old", Guarantees::Nothing);
    let reserve = Mount::new(&disk, Guarantees::SectorsAndOrder).create(at("/reserve"));
    let reserve = reserve.unwrap();
    reserve.set_len(1 << 40).unwrap();
    disk.set_bytes_outside_files(10);
    disk.set_capacity(Some(disk.used_bytes()));
    assert_eq!(file.write_at(3, b"er"), Err(DiskError::Full));
    reserve.set_len((1 << 40) - 1).unwrap();
    disk.set_bytes_outside_files(9);
    file.write_at(3, b"er").unwrap();

    mount.link(at("/a"), at("/b")).unwrap();
    mount.remove(at("/a")).unwrap();
    assert_eq!(disk.free_bytes(), Some(0));
    mount.rename(at("/reserve"), at("/b")).unwrap();
    assert_eq!(disk.free_bytes(), Some(5));
}

#[test]
fn after_a_cut_of_power_nothing_works_until_the_crash() {
    let (disk, _, _) = disk_with(b"old", Guarantees::Nothing);
    disk.cut_power(1);
    assert_eq!(read(&disk, at("/a")), Err(DiskError::Down));
    disk.crash(Crash::Process);
    assert_eq!(listing(&disk), "/a=old");
}

#[test]
fn damage_shows_under_all_names_and_survives_crashes_and_copies() {
    for guarantees in BOTH {
        let found = outcomes(guarantees, |disk, mount, file| {
            mount.link(at("/a"), at("/b")).unwrap();
            mount.sync_directory(at("/")).unwrap();
            file.write_at(0, b"old").unwrap();
            assert!(disk.flip(at("/a"), 0, 0x20));
            assert!(disk.tear(at("/b"), 2..100, Tear::Zeros));
            assert_eq!(listing(&disk.copy()), listing(disk));
        });
        assert_eq!(found, ["/a=Ol_ /b=Ol_"]);
    }
}

#[test]
fn garbage_follows_from_its_seed_and_stays_in_its_range() {
    let torn = |seed| {
        let (disk, _, _) = disk_with(&[7; 40], Guarantees::Nothing);
        assert!(disk.tear(at("/a"), 4..36, Tear::Garbage { seed }));
        assert!(!disk.tear(at("/a"), 40..50, Tear::Zeros));
        assert!(!disk.flip(at("/a"), 40, 1) && !disk.flip(at("/none"), 0, 1));
        read(&disk, at("/a")).unwrap()
    };
    assert!(torn(1) == torn(1) && torn(1) != torn(2));
    assert!(torn(1).starts_with(&[7; 4]) && torn(1).ends_with(&[7; 4]));
}

#[test]
fn bad_bytes_cannot_be_read_until_they_are_written_again() {
    let (disk, mount, _) = disk_with(b"0123456789", Guarantees::Nothing);
    mount.link(at("/a"), at("/b")).unwrap();
    mount.sync_directory(at("/")).unwrap();
    assert!(disk.fail_reads(at("/b"), 3..6));
    disk.crash(Crash::Power { seed: 1 });
    assert_eq!(read(&disk.copy(), at("/a")), Err(DiskError::Unreadable));
    let file = Mount::new(&disk, Guarantees::Nothing).open(at("/a"));
    let file = file.unwrap();
    let bad = || Vec::from_iter((0..10).filter(|at| file.read_at(*at, &mut [0]).is_err()));
    assert_eq!(bad(), [3, 4, 5]);
    file.write_at(4, b"x").unwrap();
    assert_eq!(bad(), [3, 5]);
    file.set_len(5).unwrap();
    file.set_len(10).unwrap();
    assert_eq!(bad(), [3]);
    let error = std::io::Error::from(DiskError::Unreadable);
    assert_eq!(error.raw_os_error(), Some(5));
}
