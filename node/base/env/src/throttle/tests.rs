//! Shares of virtual time, with and without requests that wait.

use futures_util::future::join_all;
use rstest::rstest;

use super::*;

const MILLISECOND: Duration = Duration::from_millis(1);
const BUSY: bool = true;

/// Returns a budget whose node has one shard.
fn budget_at(is_busy: bool, limit_percent: u32) -> BackgroundBudget {
    budget_of(1, is_busy, limit_percent)
}

fn budget_of(shards: usize, is_busy: bool, limit_percent: u32) -> BackgroundBudget {
    let budget = BackgroundBudget::default();
    budget.set_limit(limit_percent);
    (0..shards).for_each(|_| budget.watch_shard(Arc::default()));
    if is_busy {
        budget.simulate_waits();
    }
    budget
}

/// Runs jobs for 100 s, each given by its percentage and the milliseconds of its steps. Returns the
/// whole seconds that each has worked, which are thus percentages too.
async fn shares(budget: &BackgroundBudget, jobs: &[(u32, u32)]) -> Vec<u64> {
    let end = Instant::now() + Duration::from_secs(100);
    let job = async |&(percent, step): &(u32, u32)| {
        let (throttle, mut worked) = (budget.throttle(percent), Duration::ZERO);
        while Instant::now() < end {
            sleep(step * MILLISECOND).await;
            worked += step * MILLISECOND;
            throttle.pause(step * MILLISECOND).await;
        }
        worked.as_secs()
    };
    join_all(jobs.iter().map(job)).await
}

#[rstest]
#[case::idle(false, 50, [10, 50, 100])]
#[case::no_limit(BUSY, 0, [10, 50, 100])]
#[case::a_modest_job_leaves_the_rest(BUSY, 50, [10, 20, 20])]
#[case::all_are_cut(BUSY, 15, [5, 5, 5])]
#[tokio::test(start_paused = true)]
async fn jobs_divide_the_limit_only_while_requests_wait(
    #[case] is_busy: bool,
    #[case] limit_percent: u32,
    #[case] expected: [u64; 3],
) {
    let budget = budget_at(is_busy, limit_percent);
    // Steps of very different lengths get the same share.
    let worked = shares(&budget, &[(10, 10), (50, 200), (100, 2)]).await;
    assert_eq!(worked, expected);
    let counters = budget.counters();
    assert_eq!(
        counters.work_micros.get() / 1_000_000,
        worked.iter().sum::<u64>()
    );
    assert_eq!(counters.yielded_micros.get() > 0, expected[2] < 100);
}

#[tokio::test(start_paused = true)]
async fn many_jobs_stay_within_the_limit_and_none_starves() {
    let budget = budget_at(BUSY, 50);
    assert_eq!(shares(&budget, &[(100, 10); 50]).await, [1; 50]);
    assert_eq!(budget.jobs(), 0);
}

#[rstest]
#[case::idle(32, false, 3_200)]
#[case::a_quarter_of_many_shards(32, BUSY, 700)]
#[case::half_of_what_two_shards_leave(2, BUSY, 25)]
#[tokio::test(start_paused = true)]
async fn the_parts_of_a_parallel_job_have_one_share(
    #[case] shards: usize,
    #[case] is_busy: bool,
    #[case] expected_percent: u64,
) {
    let budget = budget_of(shards, is_busy, 25);
    let end = Instant::now() + Duration::from_secs(100);
    let part = async |number: u32| {
        let (step, mut worked) = ((10 + number % 2 * 10) * MILLISECOND, Duration::ZERO);
        while Instant::now() < end {
            let throttle = budget.parallel_throttle("streams");
            sleep(step).await;
            throttle.pause(step).await;
            worked += step;
        }
        worked
    };
    let (parts, other) = tokio::join!(join_all((0..32).map(part)), shares(&budget, &[(100, 10)]));
    let percent = parts.iter().sum::<Duration>().as_secs();
    assert!(
        percent.abs_diff(expected_percent) <= expected_percent / 20,
        "{percent}%"
    );
    assert!(
        other[0].abs_diff(expected_percent.min(100)) <= 1,
        "{other:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_dropped_throttle_frees_its_share_after_its_pause() {
    let budget = budget_at(BUSY, 50);
    let (stays, leaves) = (budget.throttle(100), budget.throttle(100));
    let pause = leaves.charge(MILLISECOND);
    drop(leaves);
    assert_eq!([pause, stays.charge(MILLISECOND)], [3 * MILLISECOND; 2]);
    sleep(pause + MILLISECOND).await;
    assert_eq!((budget.jobs(), stays.charge(MILLISECOND)), (1, MILLISECOND));
}

#[tokio::test(start_paused = true)]
async fn the_budget_adds_a_bounded_pause_and_never_shortens_the_usual_one() {
    let budget = budget_at(BUSY, 1);
    let minute = Duration::from_secs(60);
    assert_eq!(budget.throttle(100).charge(minute), PAUSE_MAX);
    assert_eq!(budget.throttle(50).charge(minute), minute);
}

#[rstest]
#[case::a_rare_stall(1_000, Duration::ZERO)]
#[case::a_queue(50_000, MILLISECOND)]
#[tokio::test(start_paused = true)]
async fn the_waits_on_one_shard_count_for_one_sample(
    #[case] waited: u64,
    #[case] expected: Duration,
) {
    let (budget, delay) = (budget_at(false, 25), Arc::<Counter>::default());
    budget.watch_shard(Arc::clone(&delay));
    let throttle = budget.throttle(100);
    delay.add(waited);
    for expected in [expected, Duration::ZERO] {
        sleep(SAMPLE_PERIOD).await;
        assert_eq!(throttle.charge(MILLISECOND), expected);
    }
}

#[rstest]
#[case::no_wait(1, 3)]
#[case::a_short_wait(3, 1)]
#[case::a_long_wait(500, 0)]
#[tokio::test(start_paused = true)]
async fn a_wait_within_a_step_shortens_its_pause(#[case] elapsed: u32, #[case] pause: u32) {
    let throttle = budget_at(BUSY, 25).throttle(100);
    let charged = throttle.charge_weighted(MILLISECOND, elapsed * MILLISECOND);
    assert_eq!(charged, pause * MILLISECOND);
}

#[test]
fn the_class_of_the_shards_follows_the_limit_and_counts_as_work() {
    let budget = BackgroundBudget::default();
    for (percent, weight) in [(1, 10), (25, 333), (50, 1_000), (100, 1_000), (0, 1_000)] {
        budget.set_limit(percent);
        assert_eq!(budget.share().weight(), weight);
    }
    for total in [7, 14] {
        budget.share().counters.micros.add(7);
        assert_eq!(budget.counters().work_micros.get(), total);
    }
}
