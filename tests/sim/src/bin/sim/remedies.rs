//! An operator who reads the health of damaged nodes and the errors of their starts, and does what those name.
//!
//! ```text
//!  damage ─► names a remedy? ─ yes ─► replace, restart, repair, clear a snapshot, or switch automatic repair on
//!               └─ no ─► health is clean for a while ─► verify finds nothing ─► the node starts again ─► healed
//! ```
//!
//! A seed fails if a node neither heals in time nor names a remedy that ends its damage.

use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use node_env::{Files as _, Rng as _, SeededRng};
use node_snapshot::Names;
use node_storage::Storage;
use tokio::time::{Instant, sleep, timeout};

use crate::churn::Operator;
use crate::damage::{self, VERIFY_INTERVAL_S};
use crate::nodetool::{self, has_known_damage};
use crate::world::{HEALING_TIMEOUT, Host, HostDamage, World};

/// Each of these counts damaged nodes, and not single faults.
pub(crate) const FOUND: &str = "damage found";
pub(crate) const HEALED: &str = "damage healed without a command";
pub(crate) const REMEDIED: &str = "damage remedied by the operator";
pub(crate) const REPLACED: &str = "damage remedied by a replacement";
const UNNOTICED: &str = "damage without an effect";

const POLL: Duration = Duration::from_millis(500);

/// By then the background verification has read each block, wherever it was when the damage struck.
const VERIFIED_AFTER: Duration = Duration::from_secs(2 * VERIFY_INTERVAL_S as u64 + 2);

/// A node that has started again has said by then what it has lost.
const SETTLED_AFTER: Duration = Duration::from_secs(2);

/// A read error may pass, so a supervisor starts a node so often before an operator looks.
const STARTS: usize = 2;

/// A node that stops so often for one fault will not heal by itself.
const EXITS_MAX: usize = 4;

/// Health may name a remedy for the case that a problem lasts, so the operator waits so long before each command.
const PATIENCE: Duration = Duration::from_secs(15);

/// Health asks for up to so many restarts or repairs before a replacement.
const MILDER_ATTEMPTS: usize = 2;

/// Health begins so while a node writes its metadata or system tables again.
const REWRITING: &str = "Do not stop this node";

/// With a working disk that takes seconds, so the replacement that health names as a last resort is a failure.
const REWRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// A tag follows.
const CLEAR_SNAPSHOT: &str = "nodetool clearsnapshot -t ";

const REPAIR_TIMEOUT: Duration = Duration::from_secs(60);

/// After a workload's own faults, the generator has so many more attempts at damage that can lose data.
const LAST_ATTEMPTS: usize = 3;

/// Runs `work` while damage strikes, if the seed has any, and then waits until all of it is healed or remedied.
pub(crate) async fn beside_damage<T>(
    operator: &Operator<'_>,
    seed: u64,
    work: impl Future<Output = T>,
) -> T {
    let (world, mut work) = (operator.world(), Box::pin(work));
    if !world.variant.has_damage {
        return work.await;
    }
    let (mut rng, have_faults_ended) = (SeededRng::new(seed).fork("damage"), Cell::new(false));
    let attending = attend(operator, &have_faults_ended, rng.fork("remedies"));
    let striking = async {
        let result = tokio::select! {
            biased;
            result = &mut work => result,
            () = damage::keep_striking(world, &mut rng) => unreachable!(),
        };
        // A short seed may end before its first fault, and other faults may leave no copy to spare.
        for _ in 0..LAST_ATTEMPTS {
            if damage::has_struck_anywhere(world) {
                break;
            }
            world
                .until("all nodes are up", POLL, async || world.all_serve())
                .await;
            damage::strike_any(world, &mut rng).await;
        }
        have_faults_ended.set(true);
        damage::until_healed(world).await;
        result
    };
    tokio::select! {
        biased;
        result = Box::pin(striking) => result,
        () = Box::pin(attending) => unreachable!(),
    }
}

/// Looks after each node that is damaged. Never ends.
pub(crate) async fn attend(
    operator: &Operator<'_>,
    have_faults_ended: &Cell<bool>,
    mut rng: SeededRng,
) {
    let (mut cases, mut attended) = (FuturesUnordered::new(), Vec::<Rc<Host>>::new());
    loop {
        for host in operator.world().hosts() {
            let is_new = !attended.iter().any(|other| Rc::ptr_eq(other, &host));
            if let Some(known) = host.damage().filter(|_| is_new) {
                attended.push(Rc::clone(&host));
                let case = Case::new(operator, host, &known, have_faults_ended);
                cases.push(case.follow(SeededRng::new(rng.next_u64())));
            }
        }
        tokio::select! {
            biased;
            Some(host) = cases.next() => attended.retain(|other| !Rc::ptr_eq(other, &host)),
            () = sleep(POLL) => {}
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Remedy {
    Replace,
    Restart,
    Repair { is_full: bool },
    EnableAutoRepair,
    ClearSnapshot,
}

/// What a message tells the operator to do with the node that gives it.
pub(crate) fn remedy_in(message: &str) -> Option<Remedy> {
    let message = message.to_lowercase();
    let has = |words| message.contains(words);
    let is_about_others =
        has("replace the nodes") || has("--replace-node-first-boot") && !has("replace this node");
    if is_about_others {
        None
    } else if has("replace this node") || has("replace the node") {
        Some(Remedy::Replace)
    } else if has("is restarted") || has("restart the node") {
        Some(Remedy::Restart)
    } else if has("set auto_repair_enabled to true on this node") {
        Some(Remedy::EnableAutoRepair)
    } else if has("nodetool repair") {
        let is_full = has("-full");
        Some(Remedy::Repair { is_full })
    } else if has("damaged block") && has(CLEAR_SNAPSHOT) {
        Some(Remedy::ClearSnapshot)
    } else {
        None
    }
}

/// The manifest of a snapshot that a refused start tells the operator to delete.
fn unreadable_manifest(message: &str) -> Option<&str> {
    let (cause, _) = message.split_once("; to start without this snapshot, delete the file")?;
    let mut words = cause.split([' ', ':']);
    words.find(|word| word.ends_with(".manifest"))
}

/// What a message tells the operator to try before the replacement that it names.
fn milder_remedy_in(message: &str) -> Option<Remedy> {
    if message.contains("restart or replace") {
        return Some(Remedy::Restart);
    }
    let names_repair = message.contains("nodetool repair");
    names_repair.then_some(Remedy::Repair { is_full: false })
}

/// One damaged node.
struct Case<'a> {
    operator: &'a Operator<'a>,
    world: &'a World,
    host: Rc<Host>,
    have_faults_ended: &'a Cell<bool>,
    struck_at: Instant,
    /// Since when its health names no damage, and whether the other faults had ended by then.
    clean_since: Option<(Instant, bool)>,
    /// Whether it was killed when it seemed healed, to show that it can start.
    was_restarted: bool,
    is_found: bool,
    /// Since when its health names a remedy, without a command of the operator.
    remedy_since: Option<Instant>,
    milder_attempts: usize,
    is_remedied: bool,
}

impl<'a> Case<'a> {
    fn new(
        operator: &'a Operator<'a>,
        host: Rc<Host>,
        known: &HostDamage,
        have_faults_ended: &'a Cell<bool>,
    ) -> Self {
        Self {
            operator,
            world: operator.world(),
            host,
            have_faults_ended,
            struck_at: known.struck_at,
            clean_since: None,
            was_restarted: false,
            is_found: false,
            remedy_since: None,
            milder_attempts: 0,
            is_remedied: false,
        }
    }

    /// Returns the machine when its damage is over.
    async fn follow(mut self, mut rng: SeededRng) -> Rc<Host> {
        while self.world.has(&self.host) && !self.look(&mut rng).await {
            sleep(POLL).await;
        }
        tracing::info!(node = %self.host.address, self.is_found, "damage is over");
        if self
            .host
            .damage()
            .is_some_and(|known| known.may_lose_writes)
        {
            damage::extend_period(self.world);
        }
        self.host.set_damage(None);
        // A node that has left or died meanwhile has not shown that it heals.
        if !self.world.has(&self.host) && !self.is_remedied {
            return self.host;
        }
        if self.is_found {
            self.world.count(FOUND);
        }
        self.world.count(match (self.is_remedied, self.is_found) {
            (true, _) => REMEDIED,
            (false, true) => HEALED,
            (false, false) => UNNOTICED,
        });
        self.host
    }

    /// Takes the next step, and returns whether the damage is over.
    async fn look(&mut self, rng: &mut SeededRng) -> bool {
        let problems = nodetool::health(&self.host).await;
        let (known, address) = (self.host.damage().unwrap(), self.host.address);
        if std::mem::replace(&mut self.struck_at, known.struck_at) != known.struck_at {
            (self.clean_since, self.was_restarted) = (None, false);
        }
        assert!(
            known.struck_at.elapsed() < HEALING_TIMEOUT,
            "{address} does not heal, and no remedy ends its damage: {known:?}"
        );
        self.is_found |= !known.exits.is_empty();
        if let Some(why) = known.exits.last().filter(|_| known.exits.len() >= STARTS) {
            if remedy_in(why) == Some(Remedy::Replace) {
                assert!(
                    !(self.was_restarted && known.is_in_data_files),
                    "{address} does not start again, and its health had not said so: {why}"
                );
                return self.replace(why, rng).await;
            }
            if let Some(path) = unreadable_manifest(why) {
                tracing::info!(node = %address, path, "operator: deleting a manifest");
                let files = damage::disk_of(&self.host).files;
                // The machine may be down, and then the next look tries again.
                if files.remove(Path::new(path)).is_ok() {
                    let exits = Vec::new();
                    self.host.set_damage(Some(HostDamage { exits, ..known }));
                    self.is_remedied = true;
                    return false;
                }
            }
            assert!(
                known.exits.len() < EXITS_MAX,
                "{address} keeps stopping, and names no remedy: {why}"
            );
        }
        let Some((problems, node)) = problems.zip(self.host.shared()) else {
            self.clean_since = None;
            return false;
        };
        if problems != known.problems {
            tracing::info!(node = %address, ?problems, "operator: health");
            let problems = problems.clone();
            self.host.set_damage(Some(HostDamage { problems, ..known }));
        }
        // A snapshot may still be needed, so it goes last.
        let remedies = problems.iter().filter_map(|it| Some((remedy_in(it)?, it)));
        let remedy = remedies.min_by_key(|(remedy, _)| *remedy == Remedy::ClearSnapshot);
        // What tablets lack may be due to the damage of other nodes.
        let names_damage = |text: &String| text.contains("damage") && !text.starts_with("Data is ");
        let is_damaged = remedy.is_some()
            || problems.iter().any(names_damage)
            || has_known_damage(&node.storage)
            || node.strong.suspended_groups() > 0;
        self.remedy_since = remedy.map(|_| self.remedy_since.unwrap_or_else(Instant::now));
        if !is_damaged {
            return self.confirm(&node.storage);
        }
        (self.is_found, self.clean_since, self.was_restarted) = (true, None, false);
        drop(node);
        let has_lasted = self.remedy_since.is_some_and(|at| at.elapsed() >= PATIENCE);
        let mut remedy = remedy.filter(|_| has_lasted);
        if let Some((Remedy::Replace, why)) = remedy
            && let Some(milder) = milder_remedy_in(why)
            && self.milder_attempts < MILDER_ATTEMPTS
        {
            self.milder_attempts += 1;
            remedy = Some((milder, why));
        }
        match remedy {
            Some((Remedy::Replace, why)) if why.starts_with(REWRITING) => {
                let since = self.remedy_since.filter(|_| self.have_faults_ended.get());
                assert!(
                    since.is_none_or(|at| at.elapsed() < REWRITE_TIMEOUT),
                    "{address} does not write again what it has in memory: {why}"
                );
                return false;
            }
            Some((Remedy::Replace, why)) => return self.replace(why, rng).await,
            Some((Remedy::Restart, _)) => self.host.kill(),
            Some((Remedy::Repair { is_full }, _)) => {
                let _may_fail =
                    damage::repair_all(self.world, &self.host, is_full, REPAIR_TIMEOUT).await;
            }
            Some((Remedy::EnableAutoRepair, _)) => self.host.enable_auto_repair(),
            Some((Remedy::ClearSnapshot, why)) => self.clear_snapshot(why).await,
            None => return false,
        }
        (self.remedy_since, self.is_remedied) = (None, true);
        false
    }

    async fn clear_snapshot(&self, why: &str) {
        let (_, rest) = why.split_once(CLEAR_SNAPSHOT).unwrap();
        let tag = rest.split('`').next().map(str::to_owned);
        tracing::info!(node = %self.host.address, tag, "operator: clearing a damaged snapshot");
        if let Some(snapshots) = self.host.shared().map(|node| node.snapshots) {
            let _may_fail = timeout(PATIENCE, snapshots.clear(tag, Names::default())).await;
        }
    }

    /// Returns whether a node that names no damage has shown that it has none.
    fn confirm(&mut self, storage: &Storage) -> bool {
        let now = (Instant::now(), self.have_faults_ended.get());
        let (since, was_undisturbed) = *self.clean_since.get_or_insert(now);
        if self.was_restarted {
            return since.elapsed() >= SETTLED_AFTER;
        }
        if since.elapsed() < VERIFIED_AFTER {
            return false;
        }
        nodetool::verify(storage);
        self.clean_since = None;
        if has_known_damage(storage) {
            let known = self.host.damage().unwrap();
            assert!(
                !(was_undisturbed && known.is_in_data_files),
                "the background verification of {} has missed damage",
                self.host.address
            );
        } else {
            self.was_restarted = true;
            self.host.kill();
        }
        false
    }

    /// Returns whether the node is replaced. That waits until no other node is absent without being excluded.
    async fn replace(&mut self, why: &str, rng: &mut SeededRng) -> bool {
        let (world, host, known) = (self.world, &self.host, self.host.damage().unwrap());
        assert!(
            known.may_lose_writes,
            "{} has lost nothing, but says: {why}",
            host.address
        );
        self.is_found = true;
        host.set_damage(Some(HostDamage {
            needs_replacement: true,
            ..known
        }));
        let (state, absent) = (world.state(), damage::absent_members(world));
        if !absent.iter().all(|id| state.topology.is_excluded(*id)) {
            return false;
        }
        tracing::info!(node = %host.address, why, "operator: replacing a damaged node");
        let _replacing = world.replacements_for_damage.enter();
        // A replacement is refused if a tablet loses its quorum with it, and the refusal names a forced removal.
        let is_gone = |id| world.hosts().iter().all(|it| it.id.get() != Some(id));
        let mut others = state.topology.nodes.keys();
        let is_second = others.any(|id| is_gone(*id) && state.tablets_naming(*id) > 0);
        let is_leaving = host.is_leaving.get();
        if is_second || is_leaving {
            Box::pin(self.operator.remove(host, true, rng)).await;
            if !is_leaving {
                Box::pin(self.operator.join(None, rng)).await;
            }
        } else {
            Box::pin(self.operator.replace(host, rng)).await;
        }
        world.count(REPLACED);
        self.is_remedied = true;
        true
    }
}
