//! CPU-heavy work that unauthenticated peers can cause: password hashes, TLS handshakes. It takes only a part of the
//! offload pool, and no client address can keep another one from its turn. Other limits on logins use the same queue.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::spawn::{OffloadError, Spawn, offload};

/// One thread checks about so many passwords in the 30 s that a client has for its login.
const WAITING_MAX: usize = 8_192;

/// Returns the address by which the limits for a client count.
#[must_use]
pub fn client_network(client: IpAddr) -> IpAddr {
    match client.to_canonical() {
        // One machine can use every address of its /64.
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (!0 << 64)).into(),
        address @ IpAddr::V4(_) => address,
    }
}

/// The network of a client, or `None` for the node itself.
type Source = Option<IpAddr>;

/// A semaphore for which client addresses take turns.
#[derive(Debug)]
pub struct FairSemaphore(Arc<Mutex<Queue>>);

/// A permit of a [`FairSemaphore`], which is returned when it is dropped.
#[derive(Debug)]
pub struct FairPermit {
    _place: Place,
}

impl FairSemaphore {
    /// Up to `waiting_max` further clients wait for one of the permits.
    #[must_use]
    pub fn new(permits: usize, waiting_max: usize) -> Self {
        Self(Queue::shared(permits, waiting_max))
    }

    /// Returns `None` when the queue is full, and this client's address has the most places in it.
    ///
    /// # Cancel safety
    /// Cancelling gives up the place.
    pub async fn acquire(&self, client: IpAddr) -> Option<FairPermit> {
        let place = Place::wait(&self.0, Some(client)).await?;
        Some(FairPermit { _place: place })
    }
}

/// Offloads a few jobs at a time. Client addresses take turns, and the jobs of each keep their order. A clone is the same.
#[derive(Debug, Clone)]
pub struct FairOffload {
    name: &'static str,
    spawn: Arc<dyn Spawn>,
    queue: Arc<Mutex<Queue>>,
}

impl FairOffload {
    /// Runs jobs of this name on up to half of the offload threads, and on at least one.
    #[must_use]
    pub fn new(name: &'static str, spawn: &Arc<dyn Spawn>) -> Self {
        Self::with_threads(name, spawn, (spawn.offload_threads() / 2).max(1))
    }

    /// Runs one job of this name at a time.
    #[must_use]
    pub fn serial(name: &'static str, spawn: &Arc<dyn Spawn>) -> Self {
        Self::with_threads(name, spawn, 1)
    }

    fn with_threads(name: &'static str, spawn: &Arc<dyn Spawn>, threads: usize) -> Self {
        Self {
            name,
            spawn: Arc::clone(spawn),
            queue: Queue::shared(threads, WAITING_MAX),
        }
    }

    /// Returns the result of one of the node's own jobs, which count as those of one more address.
    ///
    /// # Errors
    /// As [`FairOffload::run_for`].
    ///
    /// # Cancel safety
    /// A job that has not begun is not done.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, OffloadError> {
        self.run_for(None, job).await
    }

    /// Returns the result of a job for a client. Poll it whenever it is woken, because it may hold a thread's turn.
    ///
    /// # Errors
    /// As [`offload`]; also when the queue is full, and this client's address has the most jobs in it.
    ///
    /// # Cancel safety
    /// A job that has not begun is not done.
    pub async fn run_for<T: Send + 'static>(
        &self,
        client: Option<IpAddr>,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, OffloadError> {
        let Some(place) = Place::wait(&self.queue, client).await else {
            return Err(OffloadError::Overloaded {
                waiting: WAITING_MAX,
            });
        };
        offload(&self.spawn, self.name, move || {
            let _place = place;
            job()
        })
        .await
    }
}

/// The jobs that wait for a thread. A message gives a job its turn, and dropping its sender refuses it.
#[derive(Debug)]
struct Queue {
    idle_threads: usize,
    waiting: usize,
    waiting_max: usize,
    tickets: u64,
    /// The jobs of each source by their tickets. No source is listed without one.
    jobs: BTreeMap<Source, BTreeMap<u64, oneshot::Sender<()>>>,
    /// The same sources, in the order of their next turns.
    order: VecDeque<Source>,
}

impl Queue {
    fn shared(threads: usize, waiting_max: usize) -> Arc<Mutex<Self>> {
        Arc::new(Mutex::new(Self {
            idle_threads: threads,
            waiting: 0,
            waiting_max,
            tickets: 0,
            jobs: BTreeMap::new(),
            order: VecDeque::new(),
        }))
    }

    /// Adds a job, and returns its ticket.
    fn push(&mut self, source: Source, turn: oneshot::Sender<()>) -> u64 {
        self.tickets += 1;
        let jobs = self.jobs.entry(source).or_default();
        if jobs.is_empty() {
            self.order.push_back(source);
        }
        jobs.insert(self.tickets, turn);
        self.waiting += 1;
        self.grant_turn();
        if self.waiting > self.waiting_max {
            self.refuse_one();
        }
        self.tickets
    }

    /// Refuses the newest job of the source with the most. Among equals, the job that has waited least loses.
    fn refuse_one(&mut self) {
        let newest = self.jobs.iter().filter_map(|(source, jobs)| {
            let (ticket, _) = jobs.last_key_value()?;
            Some((jobs.len(), *ticket, *source))
        });
        if let Some((_, ticket, source)) = newest.max() {
            self.remove(source, ticket);
        }
    }

    fn remove(&mut self, source: Source, ticket: u64) {
        let Some(jobs) = self.jobs.get_mut(&source) else {
            return;
        };
        self.waiting -= usize::from(jobs.remove(&ticket).is_some());
        if jobs.is_empty() {
            self.jobs.remove(&source);
            self.order.retain(|other| *other != source);
        }
    }

    /// Gives an idle thread to the oldest job of the next source, if there are both.
    fn grant_turn(&mut self) {
        if self.idle_threads == 0 {
            return;
        }
        let Some(source) = self.order.pop_front() else {
            return;
        };
        let mut jobs = self.jobs.remove(&source).unwrap_or_default();
        let Some((_, turn)) = jobs.pop_first() else {
            unreachable!("a source without jobs has a turn")
        };
        if !jobs.is_empty() {
            self.jobs.insert(source, jobs);
            self.order.push_back(source);
        }
        self.waiting -= 1;
        self.idle_threads -= 1;
        let is_sent = turn.send(()).is_ok();
        assert!(is_sent, "a cancelled job has stayed in the queue");
    }
}

/// A job's place in the queue, and then its turn. Dropping it gives up either.
#[derive(Debug)]
struct Place {
    queue: Arc<Mutex<Queue>>,
    source: Source,
    ticket: u64,
    turn: oneshot::Receiver<()>,
    /// Whether the message was taken from `turn`.
    has_turn: bool,
}

impl Place {
    fn take(queue: &Arc<Mutex<Queue>>, source: Source) -> Self {
        let (sender, turn) = oneshot::channel();
        let ticket = queue.lock().push(source, sender);
        Self {
            queue: Arc::clone(queue),
            source,
            ticket,
            turn,
            has_turn: false,
        }
    }

    /// Returns a place that has its turn, or `None` if it was refused.
    async fn wait(queue: &Arc<Mutex<Queue>>, client: Option<IpAddr>) -> Option<Self> {
        let mut place = Self::take(queue, client.map(client_network));
        place.has_turn = (&mut place.turn).await.is_ok();
        place.has_turn.then_some(place)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        // Turns are granted under this lock, so none can arrive unseen.
        let mut queue = self.queue.lock();
        if self.has_turn || self.turn.try_recv().is_ok() {
            queue.idle_threads += 1;
            queue.grant_turn();
        } else {
            queue.remove(self.source, self.ticket);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use oneshot::error::TryRecvError::Closed;

    use super::*;
    use crate::SimMachine;
    use crate::simulation::run;
    use crate::spawn::{RealSpawn, RealSpawnOptions, SimSpawnOptions};

    fn address(number: u8) -> Source {
        Some(IpAddr::from([10, 0, 0, number]))
    }

    fn places(queue: &Arc<Mutex<Queue>>, numbers: &[u8]) -> Vec<Place> {
        let take = |number: &u8| Place::take(queue, address(*number));
        numbers.iter().map(take).collect()
    }

    fn has_turn(place: &mut Place) -> bool {
        place.has_turn |= place.turn.try_recv().is_ok();
        place.has_turn
    }

    /// Ends each job when it has its turn, and returns their tickets in that order.
    fn serve(mut places: Vec<Place>) -> Vec<u64> {
        let next = || {
            let at = places.iter_mut().position(has_turn)?;
            Some(places.remove(at).ticket)
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn addresses_take_turns() {
        let queue = Queue::shared(1, 100);
        let places = places(&queue, &[9, 9, 9, 9, 2, 2, 5]);
        assert_eq!(serve(places), [1, 2, 5, 7, 3, 6, 4]);
    }

    #[test]
    fn a_full_queue_refuses_the_address_with_the_most_jobs() {
        let queue = Queue::shared(1, 3);
        // The first job runs. The fifth and the last find the queue full, and no address has more than theirs.
        let mut places = places(&queue, &[1, 1, 1, 1, 1, 2, 3, 4]);
        for refused in [2, 3, 4, 7] {
            assert_eq!(places[refused].turn.try_recv(), Err(Closed));
        }
        assert_eq!(serve(places), [1, 2, 6, 7]);
    }

    #[test]
    fn a_cancelled_job_gives_up_its_place_or_its_turn() {
        let queue = Queue::shared(2, 100);
        let mut places = places(&queue, &[1, 1, 2, 3, 1]);
        let turns = places.iter_mut().skip(1).map(has_turn);
        assert_eq!(Vec::from_iter(turns), [true, false, false, false]);
        // One job waits, and the other has not looked at its turn yet.
        drop(places.remove(2));
        drop(places.remove(0));
        assert_eq!(serve(places), [2, 4, 5]);
        let queue = queue.lock();
        assert_eq!((queue.idle_threads, queue.waiting), (2, 0));
        assert!(queue.jobs.is_empty() && queue.order.is_empty());
    }

    #[test]
    fn half_of_the_offload_threads_are_used() {
        for (offload_threads, used) in [(1, 1), (3, 1), (8, 4)] {
            let options = RealSpawnOptions {
                offload_threads,
                ..RealSpawnOptions::default()
            };
            let spawn: Arc<dyn Spawn> = Arc::new(RealSpawn::new(options).unwrap());
            let lane = FairOffload::new("test", &spawn);
            assert_eq!(lane.queue.lock().idle_threads, used);
        }
    }

    #[test]
    fn a_thousand_jobs_of_one_network_are_done_and_delay_no_other() {
        run(async {
            let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
            let lane = FairOffload::serial("test", &env.spawn);
            let done = Arc::new(Mutex::new(Vec::new()));
            let crowd = (1..=1_000_u16).map(|host| IpAddr::from([0xfd00, 0, 0, 1, 0, 0, 0, host]));
            let other = IpAddr::from([0xfd00_u16, 0, 0, 2, 0, 0, 0, 1]);
            let jobs = crowd.chain([other]).map(|client| {
                let done = Arc::clone(&done);
                lane.run_for(Some(client), move || done.lock().push(client))
            });
            let results = join_all(jobs).await;
            assert!(results.iter().all(Result::is_ok));
            let position = done.lock().iter().position(|client| *client == other);
            // A few jobs may end before the runtime has polled all of them.
            assert!(position.is_some_and(|at| at < 100), "{position:?}");
        });
    }
}
