//! Tests of who gets read memory, and when.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use node_env::scheduler::{Flow, Share};
use node_env::simulation::run;
use tokio::time::sleep;

use super::*;

const LIMIT: u64 = 16 << 20;
const PAGE: u64 = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(5);

type Read<'m> = Pin<Box<dyn Future<Output = Result<ReadPermit, ReadError>> + 'm>>;

fn memory() -> ReadMemory {
    ReadMemory::new(LIMIT, LargeResponses::new(1, 5_000), Rc::default())
}

fn poll<F: Future + ?Sized>(future: Pin<&mut F>) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

/// Polls a read in a flow, and returns its permit if it has one by now.
fn step(memory: &ReadMemory, flow: &Flow, read: &mut Read<'_>) -> Option<ReadPermit> {
    match memory.scheduler.run(flow, || poll(read.as_mut())) {
        Poll::Ready(permit) => Some(permit.unwrap()),
        Poll::Pending => None,
    }
}

fn page(memory: &ReadMemory) -> Read<'_> {
    Box::pin(memory.acquire(PAGE, Deadline::after(TIMEOUT)))
}

fn start(memory: &ReadMemory) -> Read<'_> {
    Box::pin(async move { memory.begin(PAGE, &mut Deadline::after(TIMEOUT)).await })
}

/// All permits for whole pages.
async fn all_pages(memory: &ReadMemory) -> Vec<ReadPermit> {
    let mut permits = Vec::new();
    for _ in 0..6 {
        permits.push(page(memory).await.unwrap());
    }
    permits
}

#[test]
fn whole_pages_leave_a_quarter_to_short_reads() {
    run(async {
        let memory = memory();
        let _pages = all_pages(&memory).await;
        assert_eq!(memory.used_bytes(), LIMIT / 4 * 3);
        let mut late = page(&memory);
        assert!(poll(late.as_mut()).is_pending());
        assert!(start(&memory).await.unwrap().can_grow());
        assert!(matches!(late.await, Err(ReadError::Overloaded(_))));
    });
}

#[test]
fn reads_keep_their_rows_only_while_few_have_small_permits() {
    run(async {
        let memory = memory();
        let _pages = all_pages(&memory).await;
        let permit = start(&memory).await.unwrap();
        assert!(memory.can_keep(&permit, 2 * FIRST_BYTES));
        assert!(!memory.can_keep(&permit, 2 * FIRST_BYTES + 1));
        let _others = memory.try_acquire(LIMIT / 16).unwrap();
        assert!(!memory.can_keep(&permit, FIRST_BYTES));
    });
}

#[test]
fn a_read_that_finds_nothing_gives_back_its_page() {
    run(async {
        let memory = memory();
        let mut permit = start(&memory).await.unwrap();
        assert_eq!(permit.response_bytes(), PAGE);
        memory.release_unused(&mut permit);
        assert_eq!(memory.used_bytes(), 2 * FIRST_BYTES);
        let deadline = Deadline::after(TIMEOUT);
        memory.grow(&mut permit, 0, deadline).await.unwrap();
        memory.release_unused(&mut permit);
        assert_eq!(memory.used_bytes(), 2 * PAGE);
    });
}

#[test]
fn small_reads_that_fill_the_budget_can_all_grow() {
    run(async {
        let memory = memory();
        let first = page(&memory).await.unwrap();
        let mut permits = Vec::new();
        while let Poll::Ready(permit) = poll(start(&memory).as_mut()) {
            permits.push(permit.unwrap());
        }
        drop(first);
        assert_eq!(memory.used_bytes(), LIMIT / 8 * 7);
        for mut permit in permits {
            let deadline = Deadline::after(TIMEOUT);
            let grown = memory.grow(&mut permit, FIRST_BYTES, deadline).await;
            grown.unwrap();
        }
        assert_eq!((memory.used_bytes(), memory.peak_bytes()), (0, LIMIT));
    });
}

#[test]
fn a_flow_holds_a_quarter_and_delays_no_other() {
    run(async {
        let memory = memory();
        let (greedy, other) = (memory.scheduler.flow(), memory.scheduler.flow());
        let mut reads = [(); 3].map(|()| page(&memory));
        let [first, second, third] = reads.each_mut().map(|read| step(&memory, &greedy, read));
        assert!(first.is_some() && second.is_some() && third.is_none());
        assert!(step(&memory, &other, &mut page(&memory)).is_some());
        drop(first);
        assert!(step(&memory, &greedy, &mut reads[2]).is_some());
    });
}

#[test]
fn flows_take_turns() {
    run(async {
        let memory = memory();
        let mut pages = all_pages(&memory).await;
        let (one, other) = (memory.scheduler.flow(), memory.scheduler.flow());
        let mut reads = [&one, &one, &other].map(|flow| (flow, page(&memory)));
        for (flow, read) in &mut reads {
            assert!(step(&memory, flow, read).is_none());
        }
        pages.truncate(4);
        let permits = reads
            .each_mut()
            .map(|(flow, read)| step(&memory, flow, read));
        assert_eq!(permits.map(|permit| permit.is_some()), [true, false, true]);
    });
}

#[test]
fn levels_hold_memory_by_their_shares() {
    run(async {
        let memory = memory();
        let pages = all_pages(&memory).await;
        let mut reads = Vec::new();
        for weight in [200, 1_000] {
            let share = Arc::new(Share::default());
            share.set_weight(weight);
            for _ in 0..6 {
                let (flow, mut read) = (memory.scheduler.flow(), page(&memory));
                memory.scheduler.set_level(&flow, Some(Arc::clone(&share)));
                assert!(step(&memory, &flow, &mut read).is_none());
                reads.push((weight, flow, read));
            }
        }
        drop(pages);
        let mut granted = Vec::new();
        for (weight, flow, read) in &mut reads {
            granted.extend(step(&memory, flow, read).map(|permit| (*weight, permit)));
        }
        let low = granted.iter().filter(|(weight, _)| *weight == 200).count();
        assert_eq!((low, granted.len()), (1, 6));
    });
}

#[test]
fn a_blocked_flow_gets_nothing_and_keeps_its_time() {
    run(async {
        let memory = memory();
        let (pages, flow) = (all_pages(&memory).await, memory.scheduler.flow());
        let mut small = step(&memory, &flow, &mut start(&memory)).unwrap();
        let mut deadline = Deadline::after(TIMEOUT);
        let mut growing = Box::pin(memory.grow(&mut small, 0, deadline));
        let mut grow = || memory.scheduler.run(&flow, || poll(growing.as_mut()));
        assert!(grow().is_pending());
        let mut waiting: Read<'_> = Box::pin(memory.acquire_pausing(PAGE, &mut deadline));
        assert!(step(&memory, &flow, &mut waiting).is_none());

        memory.set_blocked(flow.id(), true);
        drop(pages);
        assert!(matches!(
            grow(),
            Poll::Ready(Err(ReadError::RowOutgrowsPage))
        ));
        assert!(step(&memory, &flow, &mut waiting).is_none());
        sleep(4 * TIMEOUT).await;
        assert!(step(&memory, &flow, &mut waiting).is_none());
        assert_eq!(memory.used_bytes(), 0);
        let mut exempt: Read<'_> = Box::pin(memory.without_flow(page(&memory)));
        assert!(step(&memory, &flow, &mut exempt).is_some());

        memory.set_blocked(flow.id(), false);
        assert!(step(&memory, &flow, &mut waiting).is_some());
        drop(waiting);
        assert_eq!(deadline.remaining(), TIMEOUT);
    });
}

#[test]
fn one_response_at_a_time_exceeds_its_permit() {
    run(async {
        let memory = memory();
        let deadline = Deadline::after(TIMEOUT);
        let mut one = memory.acquire(1_000, deadline).await.unwrap();
        let mut other = memory.acquire(1_000, deadline).await.unwrap();
        assert_eq!(memory.row_bytes(&other), 1_000);
        memory.acquire_large(&mut other, 0, deadline).await.unwrap();
        assert_eq!(memory.row_bytes(&other), 5_000);
        let slot = other.into_large_slot().unwrap();
        assert!(!slot.is_wanted());
        {
            let mut waiting = Box::pin(memory.acquire_large(&mut one, 0, deadline));
            assert!(poll(waiting.as_mut()).is_pending());
            assert_eq!(memory.used_bytes(), 0);
            assert!(slot.is_wanted());
            drop(slot);
            waiting.await.unwrap();
        }
        assert!(!one.into_large_slot().unwrap().is_wanted());
    });
}

#[test]
fn a_read_that_can_restart_gives_up_its_slot_while_its_flow_is_blocked() {
    run(async {
        let memory = memory();
        let (deadline, flow) = (Deadline::after(TIMEOUT), memory.scheduler.flow());
        let mut one = step(&memory, &flow, &mut page(&memory)).unwrap();
        let mut other = page(&memory).await.unwrap();
        memory.acquire_large(&mut other, 0, deadline).await.unwrap();
        let mut waiting = Box::pin(memory.acquire_slot(&mut one, PAGE, deadline, true));
        let mut wait = || memory.scheduler.run(&flow, || poll(waiting.as_mut()));
        assert!(wait().is_pending());
        memory.set_blocked(flow.id(), true);
        drop(other);
        assert!(matches!(
            wait(),
            Poll::Ready(Err(ReadError::RowOutgrowsPage))
        ));
        let mut next = page(&memory).await.unwrap();
        memory.acquire_large(&mut next, 0, deadline).await.unwrap();
    });
}

#[test]
fn paused_calls_leave_memory_to_other_flows() {
    run(async {
        let memory = memory();
        let flows = [(); 5].map(|()| memory.scheduler.flow());
        let call = |flow: &Flow| memory.scheduler.run(flow, || memory.call_permit());
        assert!(call(&flows[0]).try_resize(LIMIT));
        let mut calls = Vec::new();
        for (flow, quarters) in flows.iter().zip([1, 2, 3, 3]) {
            for _ in 0..512 {
                let mut permit = call(flow);
                if permit.try_resize(PAGE) {
                    calls.push(permit);
                }
            }
            assert_eq!(memory.used_bytes(), LIMIT / 4 * quarters);
        }
        assert!(step(&memory, &flows[4], &mut start(&memory)).is_some());
        assert!(step(&memory, &flows[4], &mut page(&memory)).is_some());
        drop(calls);
        assert_eq!(memory.used_bytes(), 0);
        assert!(call(&flows[0]).try_resize(LIMIT));
    });
}
