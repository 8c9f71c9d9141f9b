//! The agreed tables go to a node that lags too far or has none: asked for, compared with what is there, written.
//!
//! What is written is the difference, so rows that the others have deleted meanwhile go, though nobody remembers their
//! deletion. If it does not fit into one frame, the first one marks the tables as half written, and the last one takes the
//! mark away: a node that starts with it has no agreed tables until it was given them whole.

use std::sync::Arc;

use cql_types::{HostId, Space, WriteTime};
use node_cluster::{SystemTableCache, load};
use node_env::BrokenRule;
use node_raft::{GroupState, HardState, IncomingSnapshot, Snapshot};
use system_tables::AgreedRows;

use super::{Absent, Group0, Installing, Next};
use crate::features::{self, check_supported};
use crate::history;
use crate::ids::write_time;
use crate::machine::{
    Applied, Void, adopted_spaces, given_up, space_rows, truncated_rows, version_rows,
};
use crate::marks::{group_rows, mark_rows, unmark_rows};
use crate::message::{Body, Part, Pull};
use crate::peer_rows::peer_rows;
use crate::pull::{Pulling, Served, SnapshotPoint};
use crate::raft_rows::{
    Broken, applied_rows, entry_bytes, hard_state_rows, member_of, member_rows, snapshot_rows,
};

/// A question is asked again after so many ticks without an answer, and so often.
const ANSWER_TICKS: u64 = 5;
const TRIES: u32 = 10;

/// Tables are kept for a node for so many ticks after its last question.
const SERVED_TICKS: u64 = 100;

impl Absent {
    /// The next node to ask. A copy of a node that was alone knows none until a member calls.
    pub(super) fn next_contact(&mut self) -> Option<HostId> {
        let last = self.contacts.pop_front()?;
        self.contacts.push_back(last);
        self.contacts.front().copied()
    }

    /// The hard state of the member that goes on from a snapshot: what it has promised before stays promised.
    fn hard_state(&self, snapshot: &Snapshot) -> HardState {
        let old = self.old.as_ref().map(|old| old.hard_state);
        // Its entries behind the snapshot stay, and so must their commit index.
        let commit = old.map_or(0, |old| old.commit).max(snapshot.index);
        let old = old.filter(|old| old.term >= snapshot.term);
        HardState {
            term: old.map_or(snapshot.term, |old| old.term),
            vote: old.and_then(|old| old.vote),
            commit,
        }
    }
}

impl Group0 {
    /// The leader has no entries any more that this member lacks.
    pub(super) fn offered(&mut self, offer: &IncomingSnapshot) {
        let Some(host) = self.peers.hosts.get(&offer.from).copied() else {
            return self.driver.snapshot_failed(self.group);
        };
        self.pull_from(host, offer.snapshot.index);
    }

    /// Begins to ask a node for its tables.
    pub(super) fn pull_from(&mut self, host: HostId, at_least: u64) {
        if self.installing.is_some() {
            return;
        }
        self.pulls += 1;
        let pull = self.start.cast_unsigned() + self.pulls;
        let pulling = Pulling::new(host, pull, at_least, self.ticks);
        let question = Body::Pull(pulling.question.clone());
        self.pulling = Some(pulling);
        self.send(host, question);
    }

    /// Asks again where an answer did not come, or asks another node.
    pub(super) fn hurry_tables(&mut self) {
        let now = self.ticks;
        self.served
            .retain(|_, served| served.asked + SERVED_TICKS > now);
        match &mut self.pulling {
            Some(pulling) if pulling.asked + ANSWER_TICKS > now => {}
            Some(pulling) if pulling.tries < TRIES => {
                (pulling.asked, pulling.tries) = (now, pulling.tries + 1);
                let (host, question) = (pulling.from, pulling.question.clone());
                self.send(host, Body::Pull(question));
            }
            Some(_) => self.give_up_pull(),
            None if self.group.0 != 0 && self.installing.is_none() => self.ask_next_contact(),
            None => {}
        }
    }

    fn give_up_pull(&mut self) {
        self.pulling = None;
        // The leader offers its tables again.
        self.driver.snapshot_failed(self.group);
    }

    fn ask_next_contact(&mut self) {
        if let Some(absent) = &mut self.absent {
            let at_least = absent.at_least;
            if let Some(contact) = absent.next_contact() {
                self.pull_from(contact, at_least);
            }
        }
    }

    /// Another node asks for the tables of this one.
    pub(super) fn serve(&mut self, from: HostId, pull: &Pull) {
        let known = self.served.get(&from);
        if known.is_none_or(|served| served.pull != pull.pull) {
            if self.applied < pull.at_least {
                return;
            }
            let Some(snapshot) = self.snapshot() else {
                return;
            };
            let tables = self.state.system_cache.group0_part();
            let served = Served {
                pull: pull.pull,
                place: SnapshotPoint {
                    snapshot,
                    schema_version: self.state.schema.version(),
                    digest: tables.digest(),
                },
                tables,
                asked: self.ticks,
            };
            self.served.insert(from, served);
        }
        if let Some(served) = self.served.get_mut(&from) {
            served.asked = self.ticks;
            if let Some(part) = served.answer(pull, self.versions.features) {
                self.send(from, Body::Part(part));
            }
        }
    }

    /// Some rows have come.
    pub(super) fn part_came(
        &mut self,
        from: HostId,
        part: &Part,
        now: WriteTime,
    ) -> Result<(), Broken> {
        let Some(pulling) = self.pulling.as_mut().filter(|pulling| pulling.from == from) else {
            return Ok(());
        };
        let before = pulling.question.question;
        let taken = pulling.take(part, self.ticks);
        // Before anything is written: a newer version must find the tables as they were.
        check_supported(&features::enabled(&pulling.rows)?, &self.versions).map_err(Broken)?;
        match taken {
            Ok(Some(place)) => {
                if let Some(pulling) = self.pulling.take() {
                    self.begin_install(place, &pulling.rows, now);
                }
            }
            Ok(None) if pulling.question.question != before => {
                let question = pulling.question.clone();
                self.parts += 1;
                self.send(from, Body::Pull(question));
            }
            Ok(None) => {}
            Err(why) => {
                tracing::warn!(%from, why, "the agreed tables of a node cannot be taken over");
                self.give_up_pull();
            }
        }
        Ok(())
    }

    fn begin_install(&mut self, place: SnapshotPoint, rows: &SystemTableCache, now: WriteTime) {
        if self.absent.is_none() && self.applied >= place.snapshot.index {
            // More was applied meanwhile.
            return self.driver.snapshot_applied(self.group, &place.snapshot);
        }
        let newest = history::newest(rows).ok().flatten();
        // Before the first frame, which has rows of that time already.
        if let Some(newest) = newest {
            self.clock.follow(newest);
        }
        // Above everything that is here: this node has seen less.
        let at = newest.map_or_else(|| self.clock.next(now), write_time);
        let pieces = if self.broken == Some(BrokenRule::TablesAreReplaced) {
            SystemTableCache::default().difference(rows, at)
        } else {
            self.begun.system_cache().group0_part().difference(rows, at)
        };
        self.installing = Some(Installing {
            pieces: pieces.into(),
            place,
            is_marked: self.absent.is_some(),
            spaces_needed: 0,
        });
    }

    /// Writes the next frame of tables that were given. The last one makes them the tables of this node.
    pub(super) fn install(
        &mut self,
        now: WriteTime,
    ) -> Result<Option<(Option<Next>, u64)>, Broken> {
        let Some(mut installing) = self.installing.take() else {
            unreachable!("no tables were given")
        };
        let mut room = self.frame_max / 2;
        while let Some(piece) = installing.pieces.pop_front() {
            let bytes = piece.encoded_len();
            if bytes > room && room < self.frame_max / 2 {
                installing.pieces.push_front(piece);
                break;
            }
            room = room.saturating_sub(bytes);
            match AgreedRows::decoded(vec![piece]) {
                Ok(rows) => self.begun.apply(&rows),
                Err(table) => unreachable!("table {} is not agreed", table.0),
            }
        }
        let at = self.clock.next(now);
        let is_last = installing.pieces.is_empty();
        if is_last
            && self.spaces.len() >= installing.spaces_needed
            && let Some(next) = self.adopt(&mut installing, at)?
        {
            return Ok(Some((Some(next), installing.place.snapshot.index)));
        }
        if !installing.is_marked && self.broken != Some(BrokenRule::HalvesAreMarked) {
            let rows = mark_rows(installing.place.snapshot.index, at);
            self.begun.write(rows)?;
            installing.is_marked = true;
        }
        self.installing = Some(installing);
        if is_last {
            self.need_space();
            return Ok(None);
        }
        Ok(Some((None, self.applied)))
    }

    /// Makes a state of tables that are here whole; `None` if a number is missing for a space of this node.
    fn adopt(
        &mut self,
        installing: &mut Installing,
        at: WriteTime,
    ) -> Result<Option<Next>, Broken> {
        let SnapshotPoint {
            snapshot,
            schema_version,
            digest,
        } = &installing.place;
        if self.begun.system_cache().group0_part().digest() != *digest && self.broken.is_none() {
            return Err(Broken(
                "the agreed tables of this node do not become those that it was given; \
                 remove it from the cluster, and let it join with an empty data directory"
                    .to_owned(),
            ));
        }
        let mut frame = self.begun.clone();
        frame.write(version_rows(*schema_version, at))?;
        let local = Arc::clone(&self.state.local);
        frame.write(peer_rows(frame.system_cache(), &local, at)?)?;
        let made = |system_cache: &SystemTableCache| {
            let state = load(Arc::new(system_cache.clone()), Arc::clone(&local));
            state.map_err(|error| Broken(error.to_string()))
        };
        let state = made(frame.system_cache())?;
        for (host, _) in state.topology.present() {
            self.peers.introduce(host);
        }
        let spaces = match adopted_spaces(&state, &self.spaces) {
            Ok(spaces) => spaces,
            Err(Void::NoNumber) => {
                let enough = vec![Space(0); state.schema.tables().count()];
                let changes = adopted_spaces(&state, &enough);
                let changes = changes.map_err(|error| Broken(error.to_string()))?;
                installing.spaces_needed = changes.iter().filter(|one| one.live.is_some()).count();
                return Ok(None);
            }
            Err(error) => return Err(Broken(error.to_string())),
        };
        let newest = history::newest(frame.system_cache())?;
        // Not now: commands behind these tables may have been made already, and their rows must win over these.
        let agreed_at = newest.map_or(at, write_time);
        for change in &spaces {
            frame.write(space_rows(change, agreed_at))?;
            // Also of a table that is new here, or the next tables would empty it once more.
            if change.live.is_some() && state.truncation(change.table) > WriteTime(0) {
                frame.write(truncated_rows(change.table, agreed_at))?;
            }
        }
        let taken = spaces.iter().filter(|change| change.live.is_some());
        drop(self.spaces.drain(..taken.count()));
        let (group, hosts) = (self.group, &self.peers.hosts);
        let place = (snapshot.index, snapshot.term);
        frame.write(snapshot_rows(group, place, snapshot.index, at))?;
        frame.write(member_rows(group, &snapshot.members, hosts, at))?;
        frame.write(applied_rows(group, snapshot.index, at))?;
        frame.write(group_rows(group, at))?;
        if let Some(absent) = &self.absent {
            let hard_state = absent.hard_state(snapshot);
            frame.write(hard_state_rows(group, hosts, &hard_state, at))?;
        }
        if installing.is_marked {
            frame.write(unmark_rows(at))?;
        }
        self.members = snapshot.members.clone();
        let state = made(frame.system_cache())?.replacing(&self.state);
        self.begun = frame;
        Ok(Some(Next {
            applied: Applied {
                tables: state
                    .spaces
                    .keys()
                    .chain(self.state.spaces.keys())
                    .copied()
                    .collect(),
                dead: given_up(&spaces),
                numbers: 0,
                state,
            },
            newest,
            agreed: None,
            given: Some(snapshot.clone()),
        }))
    }

    /// The tables that were given are durable: the group goes on from there.
    pub(super) fn given(&mut self, snapshot: &Snapshot) -> Result<(), Broken> {
        self.has_skipped_entries = true;
        let Some(absent) = self.absent.take() else {
            self.driver.snapshot_applied(self.group, snapshot);
            return Ok(());
        };
        let state = GroupState {
            hard_state: absent.hard_state(snapshot),
            snapshot: snapshot.clone(),
            entries: absent.old.map_or_else(Vec::new, |old| old.entries),
            applied: snapshot.index,
            members: snapshot.members.clone(),
        };
        self.log.restart(snapshot.index);
        // Their rows are still there, for the entries of a later leader to replace.
        for entry in state
            .entries
            .iter()
            .filter(|one| one.index > snapshot.index)
        {
            self.log.push(entry.index, entry_bytes(entry));
        }
        let Some(member) = member_of(self.state.local.host_id) else {
            unreachable!("it was checked at the start")
        };
        let started = self.driver.start(self.group, member, state);
        started.map_err(|error| Broken(error.to_string()))
    }
}
