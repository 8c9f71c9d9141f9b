//! Who holds how much of a read budget, and whose turn it is.
//!
//! | Reservations | Of the budget | For one flow |
//! |---|---|---|
//! | small | 7/8 | 1/8 |
//! | for whole pages | 3/4 | 1/4, with its small ones |
//! | for paused calls of functions | 3/4 | 1/4, beside its reads |
//!
//! A page takes at most an eighth, so small reservations always leave room for one of them to grow.
//! The next waiter is of the level that holds the least for its shares, and the flows of a level take turns.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use node_env::scheduler::{FlowId, Share};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// The largest reservation is this part of the budget.
pub(super) const LARGEST_PART: u64 = 8;

/// Reservations of the two sizes wait in separate queues, so that short reads pass long ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Size {
    Small,
    Page,
}

/// In the order in which they are served. Pages do not starve, because one of them always fits.
const SIZES: [Size; 2] = [Size::Small, Size::Page];

#[derive(Clone, Copy, Debug, Default)]
struct BySize<T> {
    small: T,
    page: T,
}

impl<T> BySize<T> {
    fn of(&self, size: Size) -> &T {
        match size {
            Size::Small => &self.small,
            Size::Page => &self.page,
        }
    }

    fn of_mut(&mut self, size: Size) -> &mut T {
        match size {
            Size::Small => &mut self.small,
            Size::Page => &mut self.page,
        }
    }
}

impl BySize<u64> {
    fn total(self) -> u64 {
        self.small + self.page
    }

    /// Whether a shard that holds this may reserve more. One read may always grow, so that some read always ends.
    fn fits_shard(self, size: Size, bytes: u64, limit: u64) -> bool {
        let fits = self.total() + bytes <= limit;
        match size {
            Size::Small => fits && self.small + bytes <= limit - limit / LARGEST_PART,
            Size::Page => self.page == 0 || (fits && self.page + bytes <= limit - limit / 4),
        }
    }

    /// The same for a flow.
    fn fits_flow(self, size: Size, bytes: u64, limit: u64) -> bool {
        let fits = self.total() + bytes <= limit / 4;
        match size {
            Size::Small => fits && self.small + bytes <= limit / LARGEST_PART,
            Size::Page => self.page == 0 || fits,
        }
    }
}

/// What a read asks for.
pub(super) struct Claim {
    /// Reads outside of flows have no limit of their own, and take their turns together.
    pub(super) flow: Option<FlowId>,
    pub(super) share: Option<Arc<Share>>,
    pub(super) size: Size,
    pub(super) bytes: u64,
}

/// What comes of a claim.
pub(super) enum Admission {
    Granted(Reservation),
    /// The sender is dropped if the flow gets blocked.
    Queued(oneshot::Receiver<Reservation>),
    /// The sender is dropped when the flow is no longer blocked.
    Blocked(oneshot::Receiver<()>),
}

/// Reservations travel to other shards and threads with their responses, so the budget has a lock.
#[derive(Debug)]
pub(super) struct Budget {
    pub(super) limit: u64,
    ledger: Mutex<Ledger>,
}

/// Bytes of a budget; released when it is dropped.
#[derive(Debug)]
pub(super) struct Reservation {
    budget: Arc<Budget>,
    owner: Option<Owner>,
    size: Size,
    bytes: u64,
}

#[derive(Clone, Copy, Debug)]
struct Owner {
    level: u64,
    flow: Option<FlowId>,
}

#[derive(Debug, Default)]
struct Ledger {
    held: BySize<u64>,
    peak: u64,
    /// What the paused calls of each flow hold. It is a part of `held`.
    calls: BTreeMap<Option<FlowId>, u64>,
    levels: BTreeMap<u64, Level>,
    /// The blocked flows, with their reads that wait for the end of that.
    blocked: BTreeMap<FlowId, Vec<oneshot::Sender<()>>>,
    /// The last number that a level or a turn has got.
    sequence: u64,
}

#[derive(Debug, Default)]
struct Level {
    share: Option<Arc<Share>>,
    bytes: u64,
    last_turn: u64,
    accounts: BTreeMap<Option<FlowId>, Account>,
    /// The flows that wait. One that is at its own limit is left out until it releases something.
    turns: BySize<VecDeque<Option<FlowId>>>,
}

/// A flow that holds memory or waits for some.
#[derive(Debug, Default)]
struct Account {
    held: BySize<u64>,
    reservations: usize,
    waiters: BySize<VecDeque<Waiter>>,
    has_turn: BySize<bool>,
}

#[derive(Debug)]
struct Waiter {
    bytes: u64,
    sender: oneshot::Sender<Reservation>,
}

impl Budget {
    pub(super) fn new(limit: u64) -> Arc<Self> {
        Arc::new(Self {
            limit,
            ledger: Mutex::default(),
        })
    }

    pub(super) fn used(&self) -> u64 {
        self.ledger.lock().held.total()
    }

    /// Whether small reservations take at most half of what a single flow may have of them.
    pub(super) fn has_few_small(&self) -> bool {
        self.ledger.lock().held.small <= self.limit / LARGEST_PART / 2
    }

    pub(super) fn peak(&self) -> u64 {
        self.ledger.lock().peak
    }

    /// Whether a read waits that is within the limits of its flow.
    pub(super) fn is_wanted(&self) -> bool {
        let waits = |level: &Level| SIZES.iter().any(|size| !level.turns.of(*size).is_empty());
        self.ledger.lock().levels.values().any(waits)
    }

    /// A reservation of nothing, which belongs to no flow.
    #[inline]
    pub(super) fn empty(self: &Arc<Self>) -> Reservation {
        Reservation {
            budget: Arc::clone(self),
            owner: None,
            size: Size::Small,
            bytes: 0,
        }
    }

    /// Grants a claim, or gives it a place in the queue.
    pub(super) fn admit(self: &Arc<Self>, claim: &Claim) -> Admission {
        let mut ledger = self.ledger.lock();
        if let Some(unblocked) = ledger.when_unblocked(claim.flow) {
            return Admission::Blocked(unblocked);
        }
        let (owner, bytes) = (ledger.open(claim), claim.bytes);
        if ledger.is_free(owner, claim, self.limit) {
            return Admission::Granted(self.grant(&mut ledger, owner, claim.size, bytes));
        }
        let (sender, receiver) = oneshot::channel();
        if let Some(account) = ledger.account(owner) {
            let waiters = account.waiters.of_mut(claim.size);
            waiters.push_back(Waiter { bytes, sender });
        }
        ledger.update_turns(owner);
        self.serve(ledger);
        Admission::Queued(receiver)
    }

    /// Grants a claim if it need not wait.
    pub(super) fn try_admit(self: &Arc<Self>, claim: &Claim) -> Option<Reservation> {
        self.admit_if(claim, |_, _| true)
    }

    /// Grants a claim if most of the budget, and half of the flow's part, stay free.
    pub(super) fn admit_if_plentiful(self: &Arc<Self>, claim: &Claim) -> Option<Reservation> {
        self.admit_if(claim, |shard, flow| {
            shard + claim.bytes <= self.limit / 4 && flow + claim.bytes <= self.limit / LARGEST_PART
        })
    }

    /// `allows` is told what the shard and the flow hold.
    fn admit_if(
        self: &Arc<Self>,
        claim: &Claim,
        allows: impl FnOnce(u64, u64) -> bool,
    ) -> Option<Reservation> {
        let mut ledger = self.ledger.lock();
        if ledger.is_blocked(claim.flow) {
            return None;
        }
        let owner = ledger.open(claim);
        let of_flow = ledger.account(owner)?.held.total();
        if allows(ledger.held.total(), of_flow) && ledger.is_free(owner, claim, self.limit) {
            return Some(self.grant(&mut ledger, owner, claim.size, claim.bytes));
        }
        ledger.close_if_idle(owner);
        None
    }

    pub(super) fn is_blocked(&self, flow: Option<FlowId>) -> bool {
        self.ledger.lock().is_blocked(flow)
    }

    /// If the flow is blocked, a receiver whose sender is dropped when that ends.
    pub(super) fn when_unblocked(&self, flow: Option<FlowId>) -> Option<oneshot::Receiver<()>> {
        self.ledger.lock().when_unblocked(flow)
    }

    pub(super) fn set_blocked(self: &Arc<Self>, flow: FlowId, is_blocked: bool) {
        let mut ledger = self.ledger.lock();
        if !is_blocked {
            ledger.blocked.remove(&flow);
            return;
        }
        ledger.blocked.entry(flow).or_default();
        let (levels, flow) = (Vec::from_iter(ledger.levels.keys().copied()), Some(flow));
        for level in levels {
            let owner = Owner { level, flow };
            if let Some(account) = ledger.account(owner) {
                account.waiters = BySize::default();
            }
            ledger.close_if_idle(owner);
        }
        self.serve(ledger);
    }

    fn grant(
        self: &Arc<Self>,
        ledger: &mut Ledger,
        owner: Owner,
        size: Size,
        bytes: u64,
    ) -> Reservation {
        if let Some(account) = ledger.account(owner) {
            account.reservations += 1;
        }
        ledger.count(Some(owner), size, |held| *held += bytes);
        Reservation {
            budget: Arc::clone(self),
            owner: Some(owner),
            size,
            bytes,
        }
    }

    /// Grants what fits now.
    fn serve(self: &Arc<Self>, mut ledger: MutexGuard<'_, Ledger>) {
        let mut grants = Vec::new();
        for size in SIZES {
            while let Some((owner, waiter)) = ledger.next_waiter(size, self.limit) {
                let reservation = self.grant(&mut ledger, owner, size, waiter.bytes);
                grants.push((waiter.sender, reservation));
            }
        }
        // A reservation that nobody takes is dropped, and that needs the lock.
        drop(ledger);
        for (sender, reservation) in grants {
            drop(sender.send(reservation));
        }
    }
}

impl Ledger {
    fn when_unblocked(&mut self, flow: Option<FlowId>) -> Option<oneshot::Receiver<()>> {
        let paused = self.blocked.get_mut(&flow?)?;
        let (sender, receiver) = oneshot::channel();
        paused.push(sender);
        Some(receiver)
    }

    fn is_blocked(&self, flow: Option<FlowId>) -> bool {
        flow.is_some_and(|flow| self.blocked.contains_key(&flow))
    }

    fn account(&mut self, owner: Owner) -> Option<&mut Account> {
        let level = self.levels.get_mut(&owner.level)?;
        level.accounts.get_mut(&owner.flow)
    }

    /// Finds or makes the account of a claim.
    fn open(&mut self, claim: &Claim) -> Owner {
        let address = |share: &Option<Arc<Share>>| share.as_ref().map(Arc::as_ptr);
        let mut levels = self.levels.iter();
        let known = levels.find(|(_, level)| address(&level.share) == address(&claim.share));
        self.sequence += 1;
        let number = known.map_or(self.sequence, |(number, _)| *number);
        let level = self.levels.entry(number).or_insert_with(|| Level {
            share: claim.share.clone(),
            ..Level::default()
        });
        level.accounts.entry(claim.flow).or_default();
        Owner {
            level: number,
            flow: claim.flow,
        }
    }

    fn close_if_idle(&mut self, owner: Owner) {
        let Some(level) = self.levels.get_mut(&owner.level) else {
            return;
        };
        if level
            .accounts
            .get(&owner.flow)
            .is_some_and(Account::is_idle)
        {
            level.accounts.remove(&owner.flow);
        }
        // Most reads have no level, and need not allocate one each time.
        if level.accounts.is_empty() && level.share.is_some() {
            self.levels.remove(&owner.level);
        }
    }

    /// Whether a claim fits, and passes nobody.
    fn is_free(&mut self, owner: Owner, claim: &Claim, limit: u64) -> bool {
        let (size, bytes) = (claim.size, claim.bytes);
        let mut levels = self.levels.values();
        levels.all(|level| level.turns.of(size).is_empty())
            && self.held.fits_shard(size, bytes, limit)
            && self.account(owner).is_some_and(|account| {
                account.waiters.of(size).is_empty()
                    && (owner.flow.is_none() || account.held.fits_flow(size, bytes, limit))
            })
    }

    /// Changes what the shard holds, and with it what a level and a flow hold.
    fn count(&mut self, owner: Option<Owner>, size: Size, change: impl Fn(&mut u64)) {
        change(self.held.of_mut(size));
        self.peak = self.peak.max(self.held.total());
        if let Some(owner) = owner
            && let Some(level) = self.levels.get_mut(&owner.level)
            && let Some(account) = level.accounts.get_mut(&owner.flow)
        {
            change(&mut level.bytes);
            change(account.held.of_mut(size));
        }
    }

    /// Gives a flow a turn wherever it waits without one.
    fn update_turns(&mut self, owner: Owner) {
        if let Some(level) = self.levels.get_mut(&owner.level)
            && let Some(account) = level.accounts.get_mut(&owner.flow)
        {
            for size in SIZES {
                if !account.waiters.of(size).is_empty() && !*account.has_turn.of(size) {
                    *account.has_turn.of_mut(size) = true;
                    level.turns.of_mut(size).push_back(owner.flow);
                }
            }
        }
    }

    /// Takes the waiter whose turn it is, if there is room for it.
    fn next_waiter(&mut self, size: Size, limit: u64) -> Option<(Owner, Waiter)> {
        loop {
            let levels = self.levels.iter_mut();
            let (number, level) = levels
                .filter(|(_, level)| !level.turns.of(size).is_empty())
                .min_by_key(|(_, level)| (level.weighted_bytes(), level.last_turn))?;
            let turns = level.turns.of_mut(size);
            let owner = Owner {
                level: *number,
                flow: *turns.front()?,
            };
            let Some(account) = level.accounts.get_mut(&owner.flow) else {
                unreachable!("an account stays open while it has a turn");
            };
            let (held, waiters) = (account.held, account.waiters.of_mut(size));
            while waiters.front().is_some_and(|next| next.sender.is_closed()) {
                waiters.pop_front();
            }
            let bytes = waiters.front().map(|next| next.bytes);
            let fits = |bytes: &u64| owner.flow.is_none() || held.fits_flow(size, *bytes, limit);
            if let Some(bytes) = bytes.filter(fits) {
                if !self.held.fits_shard(size, bytes, limit) {
                    return None;
                }
                turns.rotate_left(1);
                self.sequence += 1;
                level.last_turn = self.sequence;
                return Some((owner, waiters.pop_front()?));
            }
            turns.pop_front();
            *account.has_turn.of_mut(size) = false;
            self.close_if_idle(owner);
        }
    }
}

impl Level {
    /// What it holds, scaled to the 1,000 shares that reads without a level have.
    fn weighted_bytes(&self) -> u64 {
        let share = self.share.as_ref();
        share.map_or(self.bytes, |share| {
            self.bytes.saturating_mul(1_000) / u64::from(share.weight())
        })
    }
}

impl Account {
    fn is_idle(&self) -> bool {
        let is_waiting = |size| *self.has_turn.of(size) || !self.waiters.of(size).is_empty();
        self.reservations == 0 && !SIZES.into_iter().any(is_waiting)
    }
}

impl Reservation {
    /// Adds so many bytes if the budget has them free, whoever waits.
    pub(super) fn try_add(&mut self, bytes: u64) -> bool {
        let mut ledger = self.budget.ledger.lock();
        let fits = ledger.held.total().saturating_add(bytes) <= self.budget.limit;
        if fits {
            ledger.count(self.owner, self.size, |held| *held += bytes);
            self.bytes += bytes;
        }
        fits
    }

    /// Makes it so many bytes for a paused call of a flow, if calls may hold them. The only call of a flow may exceed the
    /// flow's part, and the only call of the shard may have all that is free.
    pub(super) fn try_resize_call(&mut self, flow: Option<FlowId>, bytes: u64) -> bool {
        if bytes == self.bytes {
            return true;
        }
        let (limit, mut ledger) = (self.budget.limit, self.budget.ledger.lock());
        let of_flow = ledger.calls.get(&flow).map_or(0, |held| held - self.bytes);
        if bytes > self.bytes {
            let of_shard = ledger.calls.values().sum::<u64>() - self.bytes;
            let fits = |others: u64, part: u64| others == 0 || others + bytes <= part;
            let more = bytes - self.bytes;
            if ledger.held.total() + more > limit
                || !fits(of_shard, limit - limit / 4)
                || !fits(of_flow, limit / 4)
            {
                return false;
            }
            ledger.count(self.owner, self.size, |held| *held += more);
            self.bytes = bytes;
        }
        if of_flow + bytes == 0 {
            ledger.calls.remove(&flow);
        } else {
            ledger.calls.insert(flow, of_flow + bytes);
        }
        drop(ledger);
        self.release_above(bytes);
        true
    }

    /// Gives back what is more than so many bytes.
    pub(super) fn release_above(&mut self, kept: u64) {
        if self.bytes > kept {
            self.release(self.bytes - kept, false);
        }
    }

    fn release(&mut self, bytes: u64, is_last: bool) {
        self.bytes -= bytes;
        let mut ledger = self.budget.ledger.lock();
        ledger.count(self.owner, self.size, |held| *held -= bytes);
        if let Some(owner) = self.owner {
            if is_last && let Some(account) = ledger.account(owner) {
                account.reservations -= 1;
            }
            ledger.update_turns(owner);
            ledger.close_if_idle(owner);
        }
        self.budget.serve(ledger);
    }
}

impl Drop for Reservation {
    #[inline]
    fn drop(&mut self) {
        // A short row of another shard has an empty one, and takes no lock.
        if self.bytes > 0 || self.owner.is_some() {
            self.release(self.bytes, true);
        }
    }
}
