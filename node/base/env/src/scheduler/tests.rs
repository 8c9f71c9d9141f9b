//! Tests of the admission queue, on a shard whose work takes virtual time.

use futures_util::FutureExt as _;
use rstest::rstest;

use super::*;
use crate::TaskGroup;
use crate::simulation::run;

const UNIT: Duration = Duration::from_micros(50);

/// A shard whose unit of work takes [`UNIT`].
fn shard() -> (Rc<Scheduler>, TaskGroup) {
    let (scheduler, tasks) = (Rc::<Scheduler>::default(), TaskGroup::new("shard"));
    scheduler.simulate_cost(UNIT);
    let own = Rc::clone(&scheduler);
    let dispatcher = async move { own.dispatch().await };
    tasks.spawn("dispatcher", dispatcher).unwrap();
    (scheduler, tasks)
}

fn share(weight: u32) -> Arc<Share> {
    let share = Share::default();
    share.set_weight(weight);
    share.into()
}

async fn take_turn(scheduler: &Scheduler, flow: &Rc<Flow>, units: u32) {
    poll_fn(|context| {
        scheduler.run(flow, || {
            let turn = scheduler.poll_turn(flow, context);
            turn.map(|()| flow.count_work(units))
        })
    })
    .await;
}

/// Starts a flow that never tires, and gives the count of its units of work.
fn keep_working(
    (scheduler, tasks): &(Rc<Scheduler>, TaskGroup),
    share: Option<Arc<Share>>,
    units: u32,
) -> Rc<Cell<u32>> {
    let (scheduler, done) = (Rc::clone(scheduler), Rc::new(Cell::new(0)));
    let (flow, own) = (scheduler.flow(), Rc::clone(&done));
    scheduler.set_level(&flow, share);
    let work = async move {
        loop {
            take_turn(&scheduler, &flow, units).await;
            own.update(|done| done + units);
            yield_now().await;
        }
    };
    tasks.spawn("connection", work).unwrap();
    done
}

/// Each level has shares, flows, and units of work for a turn.
#[rstest]
#[case::by_shares([(200, 1, 10), (800, 1, 10)])]
#[case::not_by_connections([(200, 30, 10), (800, 1, 10)])]
#[case::not_by_turns([(200, 2, 18), (800, 5, 1)])]
#[case::least([(1, 2, 2), (4, 3, 2)])]
fn one_level_gets_four_times_the_time(#[case] levels: [(u32, u32, u32); 2]) {
    run(async {
        let shard = shard();
        let shares = levels.map(|(weight, count, units)| {
            let share = share(weight);
            for _ in 0..count {
                keep_working(&shard, Some(Arc::clone(&share)), units);
            }
            share
        });
        sleep(Duration::from_secs(5)).await;
        let [less, more] = shares.map(|share| share.counters.micros.get());
        assert!((36..44).contains(&(more * 10 / less)), "{less} and {more}");
    });
}

#[test]
fn the_flows_of_a_level_get_equal_time_whatever_their_turns_take() {
    run(async {
        let shard = shard();
        let done = [2, 10, 20, 40].map(|units| keep_working(&shard, None, units));
        sleep(Duration::from_secs(5)).await;
        let done = done.map(|done| done.get());
        let (least, most) = (done.iter().min().unwrap(), done.iter().max().unwrap());
        assert!(most * 10 < least * 11, "{done:?}");
    });
}

#[test]
fn work_that_takes_no_turns_is_charged_and_passes_the_queue_of_its_level() {
    run(async {
        let (shard, low) = (shard(), share(1));
        for _ in 0..10 {
            keep_working(&shard, Some(Arc::clone(&low)), 20);
            keep_working(&shard, None, 20);
        }
        sleep(Duration::from_millis(100)).await;
        let (scheduler, before) = (&shard.0, low.counters.micros.get());
        let work = || async move { scheduler.current() };
        let queued = Rc::clone(scheduler).scope(Arc::clone(&low), work());
        assert!(queued.now_or_never().is_none());
        let charged = Rc::clone(scheduler).spend_on(Some(Arc::clone(&low)), work());
        let current = charged.now_or_never().unwrap().unwrap();
        assert!(Arc::ptr_eq(&current, &low));
        assert_eq!(low.counters.micros.get() - before, micros(UNIT));
    });
}

#[test]
fn a_light_flow_waits_for_one_round_beside_many_heavy_ones() {
    run(async {
        let shard = shard();
        for _ in 0..200 {
            keep_working(&shard, None, 20);
        }
        let (scheduler, light) = (&shard.0, shard.0.flow());
        sleep(Duration::from_secs(1)).await;
        for _ in 0..20 {
            let start = Instant::now();
            take_turn(scheduler, &light, 1).await;
            assert!(start.elapsed() <= 3 * ROUND, "{:?}", start.elapsed());
            sleep(Duration::from_millis(33)).await;
        }
        assert!(scheduler.delay_micros.get() > 0);
    });
}

/// The light flow has saved up nothing, and asks for more than an even part. One of its turns may lose its processor.
#[rstest]
#[case::steady(1)]
#[case::preempted(40)]
fn a_light_flow_passes_heavy_ones_that_arrive_at_once(#[case] units_once: u32) {
    run(async {
        let shard = shard();
        let (scheduler, light) = (&shard.0, shard.0.flow());
        for _ in 0..40 {
            take_turn(scheduler, &light, 1).await;
        }
        let heavy = [10; 100].map(|units| keep_working(&shard, None, units));
        for turn in 0..300 {
            sleep(ROUND).await;
            let start = Instant::now();
            take_turn(scheduler, &light, if turn == 50 { units_once } else { 1 }).await;
            assert!(start.elapsed() <= 4 * ROUND, "{:?}", start.elapsed());
        }
        assert!(light.used.get() <= scheduler.default.flows_now.get() + TURN_CHARGE_MAX);
        assert!(heavy.iter().all(|done| done.get() >= 20));
    });
}

#[rstest]
#[case::one_beside_many_heavy_ones(1, 10)]
#[case::a_flood(50, 2)]
fn light_flows_that_pass_leave_each_other_flow_half_of_an_even_part(
    #[case] light: usize,
    #[case] heavy: usize,
) {
    run(async {
        let shard = shard();
        let turns = [vec![1_u32; light], vec![3], vec![10; heavy]].concat();
        let start = |units: u32| keep_working(&shard, None, units);
        let done = Vec::from_iter(turns.into_iter().map(start));
        sleep(Duration::from_secs(2)).await;
        let done = Vec::from_iter(done.iter().map(|done| done.get()));
        let even = done.iter().sum::<u32>() / u32::try_from(done.len()).unwrap();
        assert!(done.iter().all(|done| *done * 2 > even), "{done:?}");
    });
}

#[test]
fn a_stream_of_short_tasks_does_not_starve_a_flow() {
    run(async {
        let shard = shard();
        let done = keep_working(&shard, None, 10);
        for _ in 0..3 {
            let scheduler = Rc::clone(&shard.0);
            let tasks = async move {
                loop {
                    Rc::clone(&scheduler).scope(None, async {}).await;
                }
            };
            shard.1.spawn("tasks", tasks).unwrap();
        }
        sleep(Duration::from_secs(1)).await;
        assert!(UNIT * done.get() > Duration::from_millis(100), "{done:?}");
    });
}

#[test]
fn a_flow_that_is_never_polled_again_holds_up_nobody() {
    run(async {
        let shard = shard();
        let done = [20, 20].map(|units| keep_working(&shard, None, units));
        sleep(Duration::from_millis(100)).await;
        let forgotten = shard.0.flow();
        assert_eq!(take_turn(&shard.0, &forgotten, 1).now_or_never(), None);
        let before = done[0].get();
        sleep(Duration::from_millis(100)).await;
        assert!(done[0].get() > before + 100);
    });
}
