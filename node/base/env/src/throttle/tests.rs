//! Shares of virtual time, with and without clients.

use futures_util::future::join_all;
use rstest::rstest;

use super::*;

const MILLISECOND: Duration = Duration::from_millis(1);
const BUSY: u64 = 10_000;

/// Returns a budget whose node has one shard, and gets `rate` requests a second.
async fn budget_at(rate: u64, limit_percent: u32) -> BackgroundBudget {
    budget_of(1, rate, limit_percent).await
}

async fn budget_of(shards: usize, rate: u64, limit_percent: u32) -> BackgroundBudget {
    let (budget, start) = (BackgroundBudget::default(), Instant::now());
    budget.watch_clients(move || ClientLoad {
        requests: rate * micros(start.elapsed()) / 1_000_000,
        shards,
        limit_percent,
    });
    sleep(SAMPLE_PERIOD).await;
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
#[case::idle(0, 50, [10, 50, 100])]
#[case::only_heartbeats(90, 50, [10, 50, 100])]
#[case::no_limit(BUSY, 0, [10, 50, 100])]
#[case::a_modest_job_leaves_the_rest(BUSY, 50, [10, 20, 20])]
#[case::all_are_cut(BUSY, 15, [5, 5, 5])]
#[tokio::test(start_paused = true)]
async fn jobs_divide_the_limit_only_while_clients_are_busy(
    #[case] rate: u64,
    #[case] limit_percent: u32,
    #[case] expected: [u64; 3],
) {
    let budget = budget_at(rate, limit_percent).await;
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
    let budget = budget_at(BUSY, 50).await;
    assert_eq!(shares(&budget, &[(100, 10); 50]).await, [1; 50]);
    assert_eq!(budget.jobs(), 0);
}

#[rstest]
#[case::idle(32, 3_000, 3_200)]
#[case::a_quarter_of_many_shards(32, BUSY, 700)]
#[case::half_of_what_two_shards_leave(2, BUSY, 25)]
#[tokio::test(start_paused = true)]
async fn the_parts_of_a_parallel_job_have_one_share(
    #[case] shards: usize,
    #[case] rate: u64,
    #[case] expected_percent: u64,
) {
    let budget = budget_of(shards, rate, 25).await;
    let end = Instant::now() + Duration::from_secs(100);
    let part = async |number: u32| {
        let (step, mut worked) = ((10 + number % 2 * 10) * MILLISECOND, Duration::ZERO);
        while Instant::now() < end {
            budget.parallel_throttle("streams").pace(sleep(step)).await;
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
    let budget = budget_at(BUSY, 50).await;
    let (stays, leaves) = (budget.throttle(100), budget.throttle(100));
    let pause = leaves.charge(MILLISECOND);
    drop(leaves);
    assert_eq!([pause, stays.charge(MILLISECOND)], [3 * MILLISECOND; 2]);
    sleep(pause + MILLISECOND).await;
    assert_eq!((budget.jobs(), stays.charge(MILLISECOND)), (1, MILLISECOND));
}

#[tokio::test(start_paused = true)]
async fn the_budget_adds_a_bounded_pause_and_never_shortens_the_usual_one() {
    let budget = budget_at(BUSY, 1).await;
    let minute = Duration::from_secs(60);
    assert_eq!(budget.throttle(100).charge(minute), PAUSE_MAX);
    assert_eq!(budget.throttle(50).charge(minute), minute);
}

#[rstest]
#[case::few_requests(10, MILLISECOND)]
#[case::no_requests(0, Duration::ZERO)]
#[tokio::test(start_paused = true)]
async fn a_cpu_shortage_counts_for_one_sample(#[case] rate: u64, #[case] expected: Duration) {
    let throttle = budget_at(rate, 50).await.throttle(100);
    throttle.report_cpu_shortage();
    assert_eq!(throttle.charge(MILLISECOND), expected);
    sleep(SAMPLE_PERIOD).await;
    assert_eq!(throttle.charge(MILLISECOND), Duration::ZERO);
}
