//! A disk that is really full: a small one, mounted for this process alone, filled up, and emptied again.
//!
//! Ingests and compactions must fail with "no space", reads go on, and when space is freed all go on: without
//! [`Resume`](backend::Feature::Resume) only because nobody reads at that moment.
#![expect(
    unsafe_code,
    reason = "unshare and mount have no safe interface in the standard library"
)]

use backend::Factory;

use crate::harness;

/// The `main` of the trial.
///
/// # Panics
/// When the engine answers wrongly, or does not go on.
pub fn main(factory: &dyn Factory) {
    if !harness::should_run("full_disk") {
        return;
    }
    #[cfg(target_os = "linux")]
    match small_disk::mount(DISK_BYTES) {
        Ok(disk) => {
            trial::fills_up_and_goes_on(factory, disk.path());
            println!("full disk: {} recovered", factory.name());
        }
        Err(error) => harness::skip(
            &format!("full disk, {}", factory.name()),
            &format!("cannot mount a private file system: {error}"),
        ),
    }
    #[cfg(not(target_os = "linux"))]
    harness::skip("full disk", "mounting needs Linux");
}

/// An engine may make some files that are longer than what is in them.
#[cfg(target_os = "linux")]
const DISK_BYTES: u64 = 16 << 20;

#[cfg(target_os = "linux")]
mod trial {
    //! What happens on the disk.

    use std::io::{Seek, SeekFrom, Write};
    use std::path::Path;
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;

    use backend::{
        CompactionGoal, Engine, Error, Factory, Feature, Health, KeepAll, OpenOptions, Progress,
    };

    const KEYS: u32 = 2_000;

    fn value(number: u32, generation: u32) -> Vec<u8> {
        let mut state = u64::from(number) << 32 | u64::from(generation) | 1;
        let mut step = || {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            state.to_be_bytes()
        };
        (0..64).flat_map(|_| step()).collect()
    }

    fn put(engine: &dyn Engine, generation: u32) -> Result<(), Error> {
        let mut ingest = engine.ingest()?;
        (0..KEYS)
            .try_for_each(|number| ingest.put(&number.to_be_bytes(), &value(number, generation)))?;
        ingest.finish().map(drop)
    }

    fn expect(engine: &dyn Engine, generation: u32) {
        for number in 0..KEYS {
            let found = fine(engine.get(&number.to_be_bytes()), "a read");
            assert!(
                found.is_some_and(|found| found == value(number, generation)),
                "key {number}"
            );
        }
    }

    fn fine<T, E: std::fmt::Display>(result: Result<T, E>, what: &str) -> T {
        result.unwrap_or_else(|error| panic!("{what}: {error}"))
    }

    fn no_space<T: std::fmt::Debug>(result: Result<T, Error>, what: &str) {
        match result {
            Err(error) => assert!(error.is_no_space(), "{what}: {error}"),
            Ok(done) => panic!("{what} succeeded on a full disk: {done:?}"),
        }
    }

    /// Leaves little room, so that what fails does so in the middle of a file.
    fn fill_up(ballast: &mut std::fs::File) {
        while ballast.write_all(&[0; 4_096]).is_ok() {}
        let length = fine(ballast.metadata(), "its length").len();
        let shorter = length.saturating_sub(300 * 1_024);
        fine(ballast.set_len(shorter), "a little room");
        fine(ballast.seek(SeekFrom::Start(shorter)), "go on there");
    }

    pub(super) fn fills_up_and_goes_on(factory: &dyn Factory, disk: &Path) {
        let takes_steps = Feature::CompactionSteps.is_supported_by(factory);
        let options = OpenOptions::new(disk.join("database"));
        let open = || fine(factory.open(&options, Arc::new(KeepAll)), "open");
        let engine = open();
        let engine: &dyn Engine = &*engine;
        for generation in 0..6 {
            fine(put(engine, generation), "put");
        }
        let mut ballast = fine(std::fs::File::create(disk.join("ballast")), "a file");
        let mut there = 5;
        for generation in 10..14 {
            let refused = loop {
                fill_up(&mut ballast);
                match put(engine, generation) {
                    // An engine that compacts by itself may have made room meanwhile.
                    Ok(()) if !takes_steps => there = generation,
                    refused => break refused,
                }
            };
            no_space(refused, "an ingest");
            expect(engine, there);
            if takes_steps {
                no_space(engine.compact(CompactionGoal::Due), "a compaction");
                expect(engine, there);
                no_space(
                    engine.compact(CompactionGoal::Everything),
                    "a whole compaction",
                );
                expect(engine, there);
            }
            assert!(
                matches!(engine.health(), Health::ReadOnly { .. }),
                "{:?}",
                engine.health()
            );
        }
        fine(ballast.set_len(0), "room");
        while fine(
            engine.compact(CompactionGoal::Due),
            "a compaction that goes on",
        ) != Progress::Idle
        {}
        expect(engine, there);
        fine(put(engine, 8), "an ingest that goes on");
        expect(engine, 8);
        fine(
            engine.compact(CompactionGoal::Everything),
            "a whole compaction that goes on",
        );
        assert_eq!(engine.health(), Health::Ok);
        let report = fine(engine.verify(&AtomicBool::new(false)), "verify");
        assert!(report.damage.is_empty() && report.complete, "{report:?}");
        fine(engine.close(), "close");
        let again = open();
        expect(&*again, 8);
        fine(again.close(), "close again");
    }
}

#[cfg(target_os = "linux")]
mod small_disk {
    //! A disk in memory, in a mount namespace of this process.

    use std::ffi::CString;
    use std::io;
    use std::os::unix::ffi::OsStrExt;
    use std::path::Path;

    use tempfile::TempDir;

    /// A mounted disk; it goes with this value.
    pub(super) struct SmallDisk(TempDir);

    impl SmallDisk {
        pub(super) fn path(&self) -> &Path {
            self.0.path()
        }
    }

    impl Drop for SmallDisk {
        fn drop(&mut self) {
            if let Ok(path) = CString::new(self.0.path().as_os_str().as_bytes()) {
                // SAFETY: the path is a string that lives as long as the call.
                unsafe { libc::umount2(path.as_ptr(), libc::MNT_DETACH) };
            }
        }
    }

    pub(super) fn mount(bytes: u64) -> io::Result<SmallDisk> {
        let folder = TempDir::new()?;
        let path = CString::new(folder.path().as_os_str().as_bytes())?;
        let size = CString::new(format!("size={bytes}"))?;
        // As root a namespace of mounts will do; others need a namespace of users around it.
        for flags in [libc::CLONE_NEWNS, libc::CLONE_NEWUSER | libc::CLONE_NEWNS] {
            // SAFETY: the call takes flags only; this process has one thread.
            if unsafe { libc::unshare(flags) } == 0 {
                break;
            }
        }
        let nothing = std::ptr::null();
        // SAFETY: all strings live as long as the calls, and the others may be null for these operations.
        unsafe {
            check(libc::mount(
                nothing,
                c"/".as_ptr(),
                nothing,
                libc::MS_REC | libc::MS_PRIVATE,
                nothing.cast(),
            ))?;
            check(libc::mount(
                c"tmpfs".as_ptr(),
                path.as_ptr(),
                c"tmpfs".as_ptr(),
                0,
                size.as_ptr().cast(),
            ))?;
        }
        Ok(SmallDisk(folder))
    }

    fn check(result: libc::c_int) -> io::Result<()> {
        if result == 0 {
            Ok(())
        } else {
            Err(io::Error::last_os_error())
        }
    }
}
