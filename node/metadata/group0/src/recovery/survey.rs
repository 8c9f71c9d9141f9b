//! Decides from the reports of the survivors who founds a new group, and whether that is safe. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use node_env::{InjectedBugs, injected_bug};

use super::error::RecoveryError;
use super::markers::{FORMER_GROUPS_MAX, Id, Procedure, Regrouping, UpgradeState};
use super::message::{MemberReport, RecoveryStep};

/// The members of a cluster, and what those that respond say.
#[derive(Debug)]
pub struct Survey {
    /// The survivor with the newest tables. Of equals every node chooses the same.
    pub best: Id,
    /// The members as that one knows them.
    pub members: BTreeMap<Id, Option<IpAddr>>,
    /// Of the members that have responded.
    pub reports: BTreeMap<Id, MemberReport>,
    bugs: InjectedBugs,
}

impl Survey {
    /// Evaluates the responses.
    ///
    /// # Errors
    /// No member has tables.
    pub fn new(
        mut reports: BTreeMap<Id, MemberReport>,
        bugs: InjectedBugs,
    ) -> Result<Self, RecoveryError> {
        let able = reports
            .iter()
            .filter(|(id, one)| one.tables.is_some() && one.members.contains_key(id));
        let (&best, newest) = able
            .max_by_key(|(_, one)| one.applied)
            .ok_or(RecoveryError::NoTables)?;
        let members = newest.members.clone();
        reports.retain(|id, _| members.contains_key(id));
        Ok(Self {
            best,
            members,
            reports,
            bugs,
        })
    }

    /// The address of a node, or else its host id.
    #[must_use]
    pub fn name(&self, id: Id) -> String {
        let address = self.members.get(&id).copied().flatten();
        address.map_or_else(|| id.to_string(), |address| address.to_string())
    }

    /// The names of the members for which this holds; `None` if there are none.
    pub(super) fn names(
        &self,
        holds: impl Fn(Id, Option<&MemberReport>) -> bool,
    ) -> Option<String> {
        let such = self
            .members
            .keys()
            .filter(|id| holds(**id, self.reports.get(id)));
        Some(Vec::from_iter(such.map(|id| self.name(*id))).join(", "))
            .filter(|names| !names.is_empty())
    }

    /// Fails with the names of the survivors for which this holds.
    fn forbid(
        &self,
        holds: impl Fn(&MemberReport) -> bool,
        error: impl FnOnce(String) -> RecoveryError,
    ) -> Result<(), RecoveryError> {
        self.names(|_, one| one.is_some_and(&holds))
            .map(error)
            .map_or(Ok(()), Err)
    }

    /// Whether all survivors take changes in one group, and one of them leads a majority.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.reports
            .values()
            .any(|one| one.is_leader && self.has_majority(one))
    }

    /// Whether the survivors are enough to elect a leader, which keeps the entries that a recovery would drop.
    #[must_use]
    pub fn can_elect(&self) -> bool {
        self.reports
            .get(&self.best)
            .is_some_and(|best| self.has_majority(best))
    }

    /// Whether all survivors run the group of a node, and are a majority of the voters that it knows.
    fn has_majority(&self, of: &MemberReport) -> bool {
        let is_majority = |voters: &BTreeSet<Id>| {
            let alive = voters.iter().filter(|id| self.reports.contains_key(id));
            voters.is_empty() || 2 * alive.count() > voters.len()
        };
        let runs = |one: &MemberReport| {
            one.group == of.group
                && matches!(one.state, UpgradeState::PreRaft | UpgradeState::PostRaft)
        };
        of.voters.iter().all(is_majority) && self.reports.values().all(runs)
    }

    fn is_heard(&self, id: Id) -> bool {
        self.reports.values().any(|one| one.hears.contains(&id))
    }

    /// Checks that none of these nodes responds, or is heard by a survivor.
    ///
    /// # Errors
    /// Names the others.
    pub fn check_dead(&self, dead: &BTreeSet<Id>) -> Result<(), RecoveryError> {
        let alive =
            self.names(|id, one| dead.contains(&id) && (one.is_some() || self.is_heard(id)));
        alive.map(RecoveryError::Alive).map_or(Ok(()), Err)
    }

    /// The new group of all survivors.
    ///
    /// # Errors
    /// The missing members are not exactly `dead`, or a survivor would lose changes.
    pub fn plan(
        &self,
        procedure: Procedure,
        dead: &BTreeSet<Id>,
    ) -> Result<Regrouping, RecoveryError> {
        if let Some(names) = self.names(|id, one| one.is_none() && !dead.contains(&id)) {
            return Err(RecoveryError::Unconfirmed(names));
        }
        self.check_dead(dead)?;
        let mut plan =
            self.regrouping(procedure, self.best, self.reports.keys().copied().collect())?;
        if injected_bug!(self.bugs, InstallOlderTables)
            && let Some((oldest, _)) = self.reports.iter().min_by_key(|(_, one)| one.applied)
        {
            plan.founder = *oldest;
        }
        Ok(plan)
    }

    fn regrouping(
        &self,
        procedure: Procedure,
        founder: Id,
        members: BTreeSet<Id>,
    ) -> Result<Regrouping, RecoveryError> {
        let own = self.reports.get(&founder).ok_or(RecoveryError::Stale)?;
        self.forbid(
            |one| self.successors(one).any(|new| one.applied >= new.index),
            RecoveryError::Diverged,
        )?;
        // The indexes of groups that were recovered apart say nothing about each other.
        let is_sibling = |one: &MemberReport| {
            let new = one.markers.regrouping.as_ref();
            one.group != own.group
                && new.is_some_and(|new| one.applied >= new.index)
                && self.successors(one).next().is_none()
        };
        self.forbid(is_sibling, RecoveryError::Diverged)?;
        self.forbid(|one| one.applied > own.applied, RecoveryError::Newer)?;
        let earlier = self
            .regroupings()
            .flat_map(|one| one.former.iter().copied());
        let mut seen = BTreeSet::new();
        let former = self.reports.values().map(|one| one.group).chain(earlier);
        Ok(Regrouping {
            procedure,
            group: Id::default(),
            founder,
            index: own.applied.saturating_add(1),
            state: if own.may_upgrade && procedure != Procedure::Cql {
                UpgradeState::PostRaft
            } else {
                UpgradeState::PreRaft
            },
            former: former
                .filter(|group| seen.insert(*group))
                .take(FORMER_GROUPS_MAX)
                .collect(),
            members,
        })
    }

    fn regroupings(&self) -> impl Iterator<Item = &Regrouping> {
        self.reports
            .values()
            .filter_map(|one| one.markers.regrouping.as_ref())
    }

    /// The groups that have replaced that of a node.
    fn successors(&self, of: &MemberReport) -> impl Iterator<Item = &Regrouping> {
        self.regroupings()
            .filter(|new| new.former.contains(&of.group))
    }

    /// As [`Self::next_step`], for a node that asks again and again. `rivals` keeps the members whose last report forbade it to
    /// lead a recovery. It founds no group while one of them is silent: that one may be restarting, and would found another.
    ///
    /// # Errors
    /// What else it waits for.
    pub fn next_step_among(
        &self,
        local: Id,
        rivals: &mut BTreeSet<Id>,
    ) -> Result<Option<RecoveryStep>, RecoveryError> {
        if let Some(own) = self.reports.get(&local) {
            rivals.retain(|id| !self.reports.contains_key(id));
            let found = self.reports.iter().filter(|(_, one)| {
                one.applied > own.applied
                    || one.group != own.group
                    || one.recovery_leader.is_some_and(|other| other != local)
            });
            rivals.extend(found.map(|(id, _)| *id));
        }
        let step = self.next_step(local)?;
        let silent = rivals.iter().find(|id| !self.reports.contains_key(id));
        match (&step, silent) {
            (Some(RecoveryStep::Found(new)), Some(id)) if new.procedure == Procedure::Leader => {
                Err(RecoveryError::Waiting(
                    self.name(*id),
                    "respond again, since it had newer tables or another recovery_leader; if it is gone for good, restart this node",
                ))
            }
            _ => Ok(step),
        }
    }

    /// What a node in recovery mode does by itself; `None` while it waits for its operator.
    ///
    /// # Errors
    /// What else it waits for.
    pub fn next_step(&self, local: Id) -> Result<Option<RecoveryStep>, RecoveryError> {
        let own = self
            .reports
            .get(&local)
            .ok_or_else(|| RecoveryError::UnknownNode(local.to_string()))?;
        if let Some(new) = self.successors(own).max_by_key(|new| new.index) {
            return match (new.procedure, own.recovery_leader) {
                (Procedure::Leader, None) => Ok(None),
                (Procedure::Leader, Some(leader)) if leader != new.founder => {
                    Err(RecoveryError::OtherLeader(self.name(new.founder)))
                }
                _ => Ok(Some(RecoveryStep::Follow(new.clone()))),
            };
        }
        let waiting = |what| move |names| RecoveryError::Waiting(names, what);
        let plan = if let Some(leader) = own.recovery_leader {
            self.forbid(
                |one| one.recovery_leader.is_some_and(|other| other != leader),
                RecoveryError::OtherLeader,
            )?;
            self.forbid(
                |one| !one.markers.is_detached,
                waiting("delete raft_group0_id"),
            )?;
            if let Some(names) =
                self.names(|id, one| one.is_none() && (id == leader || self.is_heard(id)))
            {
                return Err(waiting("respond")(names));
            }
            self.regrouping(
                Procedure::Leader,
                leader,
                self.members.keys().copied().collect(),
            )?
        } else if own.seeks_group {
            self.forbid(
                |one| one.recovery_leader.is_some(),
                RecoveryError::OtherLeader,
            )?;
            self.forbid(
                |one| !one.seeks_group,
                waiting("restart without raft_group0_id and group0_upgrade_state"),
            )?;
            let removed = self.reports.values().flat_map(|one| &one.markers.removed);
            self.plan(Procedure::Cql, &removed.copied().collect())?
        } else {
            return Ok(None);
        };
        if plan.founder != local {
            return Err(waiting("found the new group")(self.name(plan.founder)));
        }
        Ok(Some(RecoveryStep::Found(plan)))
    }
}
