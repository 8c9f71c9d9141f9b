//! The schedule on a model of a large node, whose reads take no time.

use backend::Bytes;

use super::*;

const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);
const WEEK: Duration = Duration::from_secs(7 * 86_400);
const START: Duration = Duration::from_secs(1_800_000_000);

/// A file of 256 MiB whose keys are its number.
fn file(number: u64) -> LiveFile {
    let key = |number: u64| Bytes::from(number.to_be_bytes().to_vec());
    LiveFile::new(number, 256 << 20, key(number)..key(number + 1))
}

struct Node {
    schedule: Schedule,
    now: Duration,
    files: Vec<LiveFile>,
    stored: Option<Vec<u8>>,
    saves: u32,
    damaged: Option<u64>,
    /// The time since the start and the number of each file that was read.
    reads: Vec<(Duration, u64)>,
}

impl Node {
    fn new(files: u64) -> Self {
        let mut node = Self {
            schedule: Schedule::new(START),
            now: START,
            files: Vec::from_iter([LiveFile::rest(0)].into_iter().chain((1..=files).map(file))),
            stored: None,
            saves: 0,
            damaged: None,
            reads: Vec::new(),
        };
        node.crash(Duration::ZERO);
        node
    }

    fn crash(&mut self, downtime: Duration) {
        self.now += downtime;
        self.schedule = Schedule::new(self.now);
        self.schedule.set_interval(Some(WEEK), self.now);
    }

    fn run(&mut self, time: Duration) {
        let (schedule, end) = (&mut self.schedule, self.now + time);
        while self.now < end {
            if schedule.begin_save(self.now) {
                self.stored = Some(schedule.take_unsaved().unwrap().encode());
                self.saves += 1;
            }
            match schedule.next(self.now, false) {
                Ok(Step::List) => {
                    if !schedule.has_listed() {
                        let stored = self.stored.as_deref().and_then(Record::decode);
                        schedule.resume(stored, self.now);
                    }
                    schedule.update(&self.files, self.now);
                }
                Ok(Step::Verify(number)) => {
                    self.reads.push((self.now - START, number));
                    let outcome = if self.damaged == Some(number) {
                        Outcome::Failed { is_known: false }
                    } else {
                        Outcome::Intact { began: self.now }
                    };
                    schedule.end(number, outcome, self.now);
                }
                Err(time) => self.now = time.unwrap_or(end).min(end),
            }
        }
    }

    /// The longest time for which one of the present files was not read.
    fn longest_gap(&self) -> Duration {
        let mut last = BTreeMap::from_iter(self.files.iter().map(|it| (it.number, Duration::ZERO)));
        let ends = Vec::from_iter(last.keys().map(|number| (self.now - START, *number)));
        let reads = self.reads.iter().chain(&ends);
        let gaps = reads.map(|(time, number)| *time - last.insert(*number, *time).unwrap());
        gaps.max().unwrap()
    }

    fn most_reads_in_an_hour(&self) -> usize {
        let hours = self
            .reads
            .chunk_by(|a, b| a.0.as_secs() / 3_600 == b.0.as_secs() / 3_600);
        hours.map(<[_]>::len).max().unwrap()
    }
}

#[test]
fn ten_terabytes_are_read_evenly_within_each_interval() {
    let mut node = Node::new(40_000);
    node.run(3 * WEEK);
    assert!(node.longest_gap() <= WEEK - WEEK / 8 + HOUR);
    assert!(node.reads[0].0 >= WEEK / 8);
    // An even rate over the whole week would be 238 files an hour.
    assert!(node.most_reads_in_an_hour() <= 320);
    assert!(node.reads.len() <= 40_001 * 7 / 2);
    assert!(node.saves <= 3 * 7 * 24 + 10);
    assert!(node.stored.unwrap().len() <= 1_100);
}

#[test]
fn a_node_that_crashes_often_still_reads_everything_in_time() {
    for (files, uptime) in [(1, HOUR / 2), (300, HOUR / 12), (300, 5 * HOUR)] {
        let mut node = Node::new(files);
        while node.now < START + 2 * WEEK {
            node.run(uptime);
            node.crash(HOUR / 6);
        }
        assert!(node.longest_gap() <= WEEK, "{files} files, {uptime:?}");
        assert!(node.reads.len() as u64 <= (files + 1) * 3);
    }
}

#[test]
fn an_idle_node_saves_only_when_it_has_read() {
    let mut node = Node::new(3);
    node.run(4 * WEEK);
    assert!(node.saves as usize <= node.reads.len() + 1 && node.reads.len() <= 4 * 5);
}

#[test]
fn after_a_long_stop_it_catches_up_at_a_limited_rate_and_does_not_warn() {
    let mut node = Node::new(4_000);
    node.run(HOUR);
    node.crash(4 * WEEK);
    for _ in 0..2 * 24 {
        node.run(HOUR);
        assert_eq!(node.schedule.problem(node.now), None);
    }
    assert!(node.most_reads_in_an_hour() <= 4 * 32 + 1);
    assert!(node.schedule.oldest_age(node.now) <= Some(2 * DAY));
}

#[test]
fn it_warns_while_it_cannot_keep_its_interval() {
    let mut node = Node::new(10);
    node.run(HOUR);
    node.now += WEEK;
    let (age, interval) = (WEEK + HOUR - START_DELAY_MAX, WEEK);
    let overdue = VerifyProblem::Overdue { age, interval };
    assert_eq!(node.schedule.problem(node.now), Some(overdue));
    node.run(2 * DAY);
    assert_eq!(node.schedule.problem(node.now), None);
    node.schedule.set_interval(None, node.now);
    node.reads.clear();
    node.run(3 * WEEK);
    assert_eq!(
        (node.schedule.problem(node.now), node.reads.len()),
        (None, 0)
    );
}

#[test]
fn files_that_compaction_replaces_soon_are_not_read() {
    let mut node = Node::new(12);
    for number in 13..400 {
        node.run(HOUR);
        node.files.remove(1);
        node.files.push(file(number));
    }
    assert!(
        node.reads
            .iter()
            .all(|(_, number)| *number == LiveFile::REST)
    );
    assert!(node.schedule.oldest_age(node.now) <= Some(WEEK));
}

#[test]
fn repairs_put_a_verification_off_but_not_for_ever() {
    let mut node = Node::new(100);
    let key = |number: u64| number.to_be_bytes().to_vec();
    for _ in 0..6 * 7 {
        node.schedule
            .note_repaired(key(1), key(1)..key(51), node.now);
        node.run(DAY);
    }
    let reads_of = |files: Range<u64>| node.reads.iter().filter(|it| files.contains(&it.1)).count();
    assert!(reads_of(1..51) * 10 <= reads_of(51..101) * 6);
    assert!(node.longest_gap() <= 2 * WEEK);
}

#[test]
fn damage_that_stays_is_retried_ever_more_seldom_and_reported() {
    let mut node = Node::new(2);
    node.damaged = Some(1);
    node.run(WEEK);
    let reads = node.reads.iter().filter(|(_, number)| *number == 1).count();
    assert!((2..20).contains(&reads), "{reads}");
    let damaged = VerifyProblem::Damaged { files: 1 };
    assert_eq!(node.schedule.problem(node.now), Some(damaged));
    node.files.remove(1);
    node.run(2 * RETRY_DELAY_MAX);
    assert_eq!(node.schedule.problem(node.now), None);
}

#[test]
fn without_an_interval_a_file_that_fails_two_requests_is_reported_until_it_is_gone() {
    let mut node = Node::new(2);
    node.run(HOUR);
    node.schedule.set_interval(None, node.now);
    node.reads.clear();
    for expected in [None, Some(VerifyProblem::Damaged { files: 1 })] {
        let failed = Outcome::Failed { is_known: false };
        node.schedule.end(1, failed, node.now);
        node.run(HOUR);
        assert_eq!(node.schedule.problem(node.now), expected);
    }
    node.files.remove(1);
    node.run(2 * RETRY_DELAY_MAX);
    assert_eq!(node.schedule.problem(node.now), None);
    assert!(node.reads.is_empty());
}

#[test]
fn a_clock_that_was_ahead_puts_nothing_off() {
    let mut node = Node::new(10);
    node.stored = Some(Record::uniform(START + 50 * WEEK).encode());
    for _ in 0..2 * 7 {
        node.run(DAY);
        node.crash(Duration::ZERO);
    }
    assert!(node.longest_gap() <= WEEK);
}

#[test]
fn a_retry_that_is_cut_short_is_not_repeated_at_once() {
    let mut node = Node::new(2);
    node.run(HOUR);
    let failed = Outcome::Failed { is_known: false };
    node.schedule.end(1, failed, node.now);
    let later = node.now + RETRY_DELAY_MAX;
    node.schedule.update(&node.files, later);
    assert_eq!(node.schedule.next(later, false), Ok(Step::Verify(1)));
    node.schedule.end(1, Outcome::Cancelled, later);
    assert!(node.schedule.next(later, false).is_err());
}
