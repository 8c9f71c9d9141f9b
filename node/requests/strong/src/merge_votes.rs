//! Which members must stay frozen for a merge. Pure.
//!
//! A merge is a two-phase commit. A member that reports its log votes for one attempt of the leader of group 0, and an attempt
//! can complete only with the votes of all. So a member whose votes are all withdrawn, or that has given none, may take writes
//! again without hearing from group 0: a later attempt must ask it anew, and then learns of those writes.
//!
//! Votes are not stored. A member that starts while its tablet is frozen assumes that it has given one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_types::Uuid;
use node_raft::GroupId;

/// A member stays frozen for so long without a vote. It is longer than the replicas have to agree, and below the default
/// timeout of a write.
const FREEZE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The attempt of a vote that nobody can withdraw. Release 0.5 names no other.
const UNKNOWN_ATTEMPT: u64 = 0;

/// The largest number of attempts that are told apart; each leader of group 0 makes one.
const ATTEMPTS_MAX: usize = 64;

struct Freeze {
    merge: Uuid,
    /// On the monotonic clock.
    until: Duration,
    /// Whether the vote for each attempt stands. One that is withdrawn is kept, because its request may come late.
    votes: BTreeMap<u64, bool>,
}

/// The merge votes of the groups that run on a shard.
#[derive(Default)]
pub(crate) struct MergeVotes {
    /// Those that have seen their tablet since they started, so that all their votes for later merges are known.
    followed: BTreeSet<GroupId>,
    freezes: BTreeMap<GroupId, Freeze>,
}

impl MergeVotes {
    /// Notes the merge that the tablet of a group is frozen for.
    pub(crate) fn follow(&mut self, group: GroupId, merge: Option<Uuid>, now: Duration) {
        let has_just_started = self.followed.insert(group);
        let Some(merge) = merge else {
            self.freezes.remove(&group);
            return;
        };
        if self
            .freezes
            .get(&group)
            .is_none_or(|one| one.merge != merge)
        {
            let votes = BTreeMap::from_iter(has_just_started.then_some((UNKNOWN_ATTEMPT, true)));
            let until = now + FREEZE_TIMEOUT;
            self.freezes.insert(
                group,
                Freeze {
                    merge,
                    until,
                    votes,
                },
            );
        }
    }

    /// For a group that stops.
    pub(crate) fn forget(&mut self, group: GroupId) {
        self.followed.remove(&group);
        self.freezes.remove(&group);
    }

    /// Votes for an attempt at the merge that was followed last; returns false if that attempt was withdrawn.
    pub(crate) fn vote(&mut self, group: GroupId, attempt: u64) -> bool {
        self.freezes
            .get_mut(&group)
            .is_some_and(|Freeze { votes, .. }| {
                let has_room = votes.len() < ATTEMPTS_MAX || votes.contains_key(&attempt);
                let attempt = if has_room { attempt } else { UNKNOWN_ATTEMPT };
                *votes.entry(attempt).or_insert(true)
            })
    }

    /// For an attempt that will never propose the completion.
    pub(crate) fn withdraw(&mut self, group: GroupId, attempt: u64) {
        if let Some(Freeze { votes, .. }) = self.freezes.get_mut(&group)
            && attempt != UNKNOWN_ATTEMPT
            && (votes.len() < ATTEMPTS_MAX || votes.contains_key(&attempt))
        {
            votes.insert(attempt, false);
        }
    }

    /// Whether a group may take writes, although group 0 has its tablet frozen for a merge.
    pub(crate) fn has_thawed(&self, group: GroupId, merge: Uuid, now: Duration) -> bool {
        self.freezes.get(&group).is_some_and(|one| {
            one.merge == merge && one.until <= now && one.votes.values().all(|stands| !stands)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(1);
    const MERGE: Uuid = Uuid::from_u128(2);

    fn frozen_while_running() -> MergeVotes {
        let mut votes = MergeVotes::default();
        votes.follow(GROUP, None, Duration::ZERO);
        votes.follow(GROUP, Some(MERGE), Duration::ZERO);
        votes
    }

    fn has_thawed(votes: &MergeVotes) -> bool {
        votes.has_thawed(GROUP, MERGE, FREEZE_TIMEOUT)
    }

    #[test]
    fn a_member_that_nobody_asks_thaws() {
        let mut votes = frozen_while_running();
        assert!(!votes.has_thawed(GROUP, MERGE, Duration::ZERO));
        votes.follow(GROUP, Some(MERGE), FREEZE_TIMEOUT);
        assert!(has_thawed(&votes));
        assert!(!votes.has_thawed(GROUP, Uuid::nil(), FREEZE_TIMEOUT));
    }

    #[test]
    fn a_member_stays_frozen_until_each_attempt_is_withdrawn() {
        let mut votes = frozen_while_running();
        assert!(votes.vote(GROUP, 1) && votes.vote(GROUP, 2));
        votes.withdraw(GROUP, 1);
        assert!(!has_thawed(&votes));
        votes.withdraw(GROUP, 2);
        votes.withdraw(GROUP, 3);
        assert!(!votes.vote(GROUP, 3), "the request has come late");
        assert!(has_thawed(&votes));
    }

    #[test]
    fn a_vote_from_before_a_start_or_without_an_attempt_stands() {
        let (mut restarted, mut asked) = (frozen_while_running(), frozen_while_running());
        restarted.forget(GROUP);
        restarted.follow(GROUP, Some(MERGE), Duration::ZERO);
        assert!(asked.vote(GROUP, UNKNOWN_ATTEMPT));
        for mut votes in [restarted, asked] {
            votes.withdraw(GROUP, UNKNOWN_ATTEMPT);
            assert!(!has_thawed(&votes));
        }
    }

    #[test]
    fn a_vote_beyond_the_limit_stands() {
        let mut votes = frozen_while_running();
        for attempt in (1..).take(ATTEMPTS_MAX + 1) {
            assert!(votes.vote(GROUP, attempt));
            votes.withdraw(GROUP, attempt);
        }
        assert!(!has_thawed(&votes));
    }
}
