//! Schedules under an operator, leaders and a clock.

use cql_types::{TableId, Uuid, WriteTime, timeuuid_from};
use rstest::rstest;
use system_tables::Timestamp;
use system_tables::types::BackupJob::{self, Backup, Prune, Verification};

use super::change::{BackupChange, BackupError, Command, JobResult, Step};
use super::due::Due;
use super::schedule::{InvalidSchedule, Location, Schedule};
use super::state::{BackupState, GoodBackup};
use crate::system_cache::SystemTableCache;

const HOUR: i64 = 3_600;
const YEAR: i64 = 365 * 24 * HOUR;

fn hourly() -> Schedule {
    Schedule {
        location: Location {
            url: "/backups".to_owned(),
            ..Location::default()
        },
        interval_seconds: 3_600,
        keep_count: None,
        keep_seconds: None,
        verify_seconds: None,
        archives_writes: false,
    }
}

/// A cluster whose state goes through its rows at each change.
#[derive(Clone)]
struct Cluster {
    tables: SystemTableCache,
    commands: i64,
    /// It tells the commands of a copy from those of its original.
    node: u8,
    address: &'static str,
    seconds: i64,
}

impl Cluster {
    fn new(schedule: Schedule) -> Self {
        let mut cluster = Self {
            tables: SystemTableCache::default(),
            commands: 0,
            node: 1,
            address: "first",
            seconds: 10 * YEAR,
        };
        cluster.change(BackupChange::Set(schedule)).unwrap();
        cluster.change(BackupChange::Claim).unwrap();
        cluster
    }

    fn state(&self) -> BackupState {
        BackupState::from_tables(&self.tables).unwrap().unwrap()
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.seconds * 1_000)
    }

    fn change(&mut self, change: BackupChange) -> Result<(), BackupError> {
        self.commands += 1;
        // They are so close while group 0 is ahead of the clocks.
        let at = WriteTime(self.commands);
        let command = Command {
            id: timeuuid_from(at.0, [self.node; 6], 0),
            now: self.now(),
            own_address: self.address.to_owned(),
            addresses: [self.address.to_owned()].into(),
        };
        let before = BackupState::from_tables(&self.tables).unwrap();
        let after = change.next_state(before.clone(), &command)?.unwrap();
        let rows = after.rows_after(before.as_ref(), at);
        self.tables = self.tables.with(&rows.into_mutations().unwrap());
        assert_eq!(self.state(), after);
        Ok(())
    }

    fn step(&mut self, step: Step) -> Result<(), BackupError> {
        self.change(BackupChange::Step(self.state().owner.unwrap(), step))
    }

    fn begin(&mut self, job: BackupJob) -> Uuid {
        self.step(Step::Begin(job, None)).unwrap();
        self.step(Step::MarkerWritten(self.state().marker)).unwrap();
        self.state().run.unwrap().id
    }

    fn saved(&self) -> JobResult {
        JobResult::Saved(GoodBackup {
            id: self.seconds.to_string(),
            snapshot_time: self.now(),
            bytes: 7,
            warning: None,
        })
    }

    /// Does what is due once a minute, and returns the minute of each job.
    fn run_for(&mut self, minutes: i64, failing: Option<BackupJob>) -> Vec<(i64, BackupJob)> {
        let mut jobs = Vec::new();
        for minute in 0..minutes {
            while let Due::Begin(job) = self.state().due(self.now()) {
                let run = self.begin(job);
                let result = match job {
                    _ if failing == Some(job) => JobResult::Failed("é".repeat(1_000)),
                    Backup => self.saved(),
                    Verification | Prune => JobResult::Done,
                };
                self.step(Step::End(run, result)).unwrap();
                jobs.push((minute, job));
                assert!(jobs.len() < 100, "{jobs:?}");
            }
            self.seconds += 60;
        }
        jobs
    }
}

fn minutes_of(jobs: &[(i64, BackupJob)], job: BackupJob) -> Vec<i64> {
    let jobs = jobs.iter().filter(|(_, one)| *one == job);
    jobs.map(|(minute, _)| *minute).collect()
}

#[rstest]
#[case::all_succeed(None, [&[0, 60, 120][..], &[0, 90], &[0, 60, 120]])]
#[case::backups_fail(Some(Backup), [&[0, 1, 3, 7, 15, 31, 63, 123][..], &[], &[]])]
#[case::verifications_fail(Some(Verification), [&[0, 60, 120][..], &[0, 1, 3, 7, 15, 31, 63, 127], &[]])]
#[case::prunes_fail(Some(Prune), [&[0, 60, 120][..], &[0, 90], &[0, 1, 3, 7, 15, 31, 63, 123]])]
fn jobs_keep_their_intervals_and_back_off(
    #[case] failing: Option<BackupJob>,
    #[case] expected: [&[i64]; 3],
) {
    let mut cluster = Cluster::new(Schedule {
        keep_count: Some(2),
        verify_seconds: Some(5_400),
        ..hourly()
    });
    let jobs = cluster.run_for(130, failing);
    for (job, minutes) in [Backup, Verification, Prune].into_iter().zip(expected) {
        assert_eq!(minutes_of(&jobs, job), minutes, "{job:?}");
    }
}

#[rstest]
#[case::none(0, &[59, 119])]
#[case::skew(-120, &[61, 121])]
#[case::ahead(YEAR, &[0, 60, 120])]
#[case::back(-YEAR, &[0, 60, 120])]
fn a_jump_of_the_clock_causes_at_most_one_backup(#[case] jump: i64, #[case] expected: &[i64]) {
    let mut cluster = Cluster::new(hourly());
    assert_eq!(cluster.run_for(1, None), [(0, Backup)]);
    cluster.seconds += jump;
    assert_eq!(minutes_of(&cluster.run_for(130, None), Backup), expected);
}

#[test]
fn a_paused_schedule_takes_only_requested_backups_and_becomes_overdue() {
    let mut cluster = Cluster::new(hourly());
    cluster.change(BackupChange::Pause).unwrap();
    cluster.change(BackupChange::Request).unwrap();
    assert_eq!(cluster.run_for(130, None), [(0, Backup)]);
    assert!(!cluster.state().is_backup_overdue(cluster.now()));
    assert!(cluster.run_for(1, None).is_empty());
    assert!(cluster.state().is_backup_overdue(cluster.now()));
    cluster
        .change(BackupChange::Resume { takes_over: false })
        .unwrap();
    assert_eq!(cluster.run_for(1, None), [(0, Backup)]);
}

#[test]
fn a_new_leader_goes_on_and_the_old_one_is_fenced() {
    let mut cluster = Cluster::new(hourly());
    let (run, old) = (cluster.begin(Backup), cluster.state().owner.unwrap());
    cluster.change(BackupChange::Claim).unwrap();
    let end = Step::End(run, cluster.saved());
    let fenced = cluster.change(BackupChange::Step(old, end.clone()));
    assert!(matches!(fenced, Err(BackupError::Fenced)));
    assert_eq!(cluster.state().due(cluster.now()), Due::Continue);
    cluster.step(end.clone()).unwrap();
    assert!(matches!(cluster.step(end), Err(BackupError::Stale)));
}

#[test]
fn a_timeline_lasts_until_archiving_or_the_location_changes() {
    let mut schedule = Schedule {
        archives_writes: true,
        ..hourly()
    };
    let mut cluster = Cluster::new(schedule.clone());
    let mut timeline_of = |schedule: &Schedule| {
        cluster.change(BackupChange::Set(schedule.clone())).unwrap();
        cluster.state().timeline
    };
    let first = timeline_of(&schedule);
    (schedule.interval_seconds, schedule.location.url) = (60, "/backups/".to_owned());
    assert_eq!(timeline_of(&schedule), first);
    assert_eq!(timeline_of(&hourly()), None);
    let second = timeline_of(&schedule);
    schedule.location.url = "/other".to_owned();
    let third = timeline_of(&schedule);
    assert!(first.is_some() && second.is_some() && third.is_some());
    assert!(first != second && second != third);
}

#[test]
fn a_timeline_ends_once_and_belongs_to_the_location_until_that_is_taken_over() {
    let mut cluster = Cluster::new(Schedule {
        archives_writes: true,
        ..hourly()
    });
    let first = cluster.state().timeline.unwrap();
    cluster.change(BackupChange::EndTimeline(first)).unwrap();
    let second = cluster.state().timeline.unwrap();
    cluster.change(BackupChange::EndTimeline(first)).unwrap();
    assert!(first != second && cluster.state().timeline == Some(second));
    assert!(cluster.state().owns_timeline(first));
    let take_over = BackupChange::Resume { takes_over: true };
    cluster.change(take_over).unwrap();
    let state = cluster.state();
    assert!(!state.owns_timeline(second) && state.owns_timeline(state.timeline.unwrap()));
}

#[test]
fn only_a_backup_that_began_later_is_a_base() {
    let mut cluster = Cluster::new(Schedule {
        archives_writes: true,
        ..hourly()
    });
    let run = cluster.begin(Backup);
    cluster.change(BackupChange::NeedBase).unwrap();
    cluster.step(Step::End(run, cluster.saved())).unwrap();
    assert_eq!(cluster.run_for(10, None), [(1, Backup)]);
    let mut state = cluster.state();
    assert_eq!(state.base_needed_since, None);
    state.imports.insert(TableId::default(), WriteTime(0));
    assert_eq!(state.due(cluster.now()), Due::Begin(Backup));
}

#[test]
fn a_copy_at_another_address_is_suspended_until_it_takes_over() {
    let mut copy = Cluster::new(hourly());
    copy.address = "second";
    copy.change(BackupChange::Set(hourly())).unwrap();
    copy.change(BackupChange::Claim).unwrap();
    assert!(copy.run_for(1, None).is_empty() && !copy.state().may_replace(None));
    for change in [
        BackupChange::Request,
        BackupChange::Resume { takes_over: false },
    ] {
        assert!(matches!(
            copy.change(change),
            Err(BackupError::Suspended(_))
        ));
    }
    copy.change(BackupChange::Resume { takes_over: true })
        .unwrap();
    copy.change(BackupChange::Claim).unwrap();
    assert_eq!(copy.run_for(1, None), [(0, Backup)]);
}

#[test]
fn a_location_may_lack_a_marker_only_until_the_first_one_is_written() {
    let mut cluster = Cluster::new(hourly());
    for _ in 0..2 {
        cluster.change(BackupChange::Claim).unwrap();
        assert!(cluster.state().may_replace(None));
        cluster.run_for(1, None);
        assert!(!cluster.state().may_replace(None));
        cluster.change(BackupChange::Claim).unwrap();
        assert!(!cluster.state().may_replace(None));
        cluster
            .change(BackupChange::Resume { takes_over: true })
            .unwrap();
    }
}

#[rstest]
fn a_copy_at_the_same_address_finds_a_foreign_marker(#[values(1, 200)] minutes: i64) {
    let mut original = Cluster::new(hourly());
    original.run_for(1, None);
    let (mut copy, early) = (original.clone(), original.state().marker);
    copy.node = 2;
    original.change(BackupChange::Request).unwrap();
    original.run_for(minutes, None);
    let found = original.state().marker;
    assert!(original.state().may_replace(Some(&early)));
    for _ in 0..10 {
        copy.change(BackupChange::Claim).unwrap();
        assert!(!copy.state().may_write() && !copy.state().may_replace(Some(&found)));
    }
    copy.step(Step::ForeignMarker(copy.state().marker)).unwrap();
    assert!(copy.run_for(200, None).is_empty());
    copy.change(BackupChange::Resume { takes_over: true })
        .unwrap();
    assert!(copy.state().may_replace(Some(&found)));
    assert!(!original.state().may_replace(Some(&copy.state().marker)));
}

#[rstest]
#[case::no_limit(None, None, &[1, 2, 3], 3, None)]
#[case::count(Some(2), None, &[1, 2, 3, 4], 4, Some(2))]
#[case::too_few(Some(5), None, &[1, 2, 3, 4], 4, None)]
#[case::age(None, Some(2), &[1, 2, 3, 4, 5], 5, Some(3))]
#[case::extra_backups(None, Some(1), &[1, 2, 3, 3, 3], 3, Some(2))]
#[case::count_and_extra_backups(Some(2), None, &[1, 2, 3, 4, 4, 4], 4, Some(2))]
#[case::either_keeps(Some(3), Some(2), &[1, 2, 3, 4, 5], 5, Some(2))]
#[case::failed_backups(Some(2), None, &[1, 2, 4, 6], 6, Some(1))]
#[case::clock_a_little_ahead(None, Some(2), &[1, 2, 3, 4, 6], 6, Some(2))]
#[case::clock_ahead(None, Some(2), &[1, 2, 3, 4, 9_000], 9_000, Some(2))]
#[case::clock_ahead_after_extra_backups(None, Some(2), &[1, 2, 3, 4, 4, 4, 9_000], 9_000, Some(2))]
#[case::slow_backups(Some(2), None, &[0, 5, 10, 15, 20], 20, Some(5))]
#[case::clock_back(Some(2), None, &[9_000, 9_001, 0, 1, 2, 3], 3, Some(1))]
fn a_prune_keeps_what_the_retention_says(
    #[case] keep_count: Option<u32>,
    #[case] keep_hours: Option<u32>,
    #[case] hours: &[i64],
    #[case] last_good: i64,
    #[case] expected: Option<i64>,
) {
    let time = |hour: i64| Timestamp(hour * HOUR * 1_000);
    let schedule = Schedule {
        keep_count,
        keep_seconds: keep_hours.map(|hours| hours * 3_600),
        ..hourly()
    };
    let times = Vec::from_iter(hours.iter().copied().map(time));
    assert_eq!(
        schedule.oldest_kept(&times, time(last_good)),
        expected.map(time)
    );
}

#[rstest]
#[case("/mnt/a@b", None, Ok(()))]
#[case("s3://bucket", Some("http://[::1]:8333/"), Ok(()))]
#[case("backups", None, Err(InvalidSchedule::Location))]
#[case("s3:///prefix", None, Err(InvalidSchedule::Location))]
#[case("/a\nb", None, Err(InvalidSchedule::Text("location")))]
#[case("/backups", Some("http://s3.test"), Err(InvalidSchedule::NotS3))]
#[case("s3://bucket", Some("s3.test"), Err(InvalidSchedule::Endpoint))]
#[case(
    "s3://key:se/cret@bucket",
    None,
    Err(InvalidSchedule::Credentials("location"))
)]
#[case(
    "s3://bucket",
    Some("https://s3.test/?token=1"),
    Err(InvalidSchedule::Credentials("endpoint"))
)]
fn locations_are_checked(
    #[case] url: &str,
    #[case] endpoint: Option<&str>,
    #[case] expected: Result<(), InvalidSchedule>,
) {
    let mut schedule = hourly();
    schedule.location.url = url.to_owned();
    schedule.location.endpoint = endpoint.map(str::to_owned);
    assert_eq!(schedule.validate_settings(), expected);
}

#[rstest]
#[case(Schedule { interval_seconds: 59, ..hourly() }, InvalidSchedule::Interval("interval", 59))]
#[case(Schedule { verify_seconds: Some(u32::MAX), ..hourly() }, InvalidSchedule::Interval("verification interval", u32::MAX))]
#[case(Schedule { keep_count: Some(0), ..hourly() }, InvalidSchedule::KeepCount(0))]
#[case(Schedule { keep_seconds: Some(7), ..hourly() }, InvalidSchedule::KeepSeconds(7))]
fn numbers_are_bounded(#[case] schedule: Schedule, #[case] expected: InvalidSchedule) {
    assert_eq!(schedule.validate_settings(), Err(expected));
}
