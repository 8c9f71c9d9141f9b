//! Lets processes that share only a store agree on one name, also if the store has no conditional writes.
//!
//! A vote is an empty object `ROUND.CHOICE.VOTER`, and is never changed or deleted. A process votes for a choice in a round only if
//! it sees such a vote there, or if it has seen one in the previous round and *afterwards* finds this round empty. It is done if,
//! after its vote, the previous round has no vote for another choice. Such a vote could then only come later, and whoever sees it
//! also finds this round taken. So this round and all later ones have one choice.
//!
//! That needs only listings which show each object that was written before they began.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::TryStreamExt as _;

use crate::error::{Error, Fault};
use crate::store::Store;

/// A process gives up after so many votes. It needs two alone, and a few more among hundreds.
const VOTES_MAX: usize = 32;

/// No election has more distinct rounds and choices.
const CHOICES_MAX: usize = 1 << 16;

type Votes = BTreeSet<(u32, String)>;

fn parse(name: &str) -> Option<(u32, String)> {
    let mut parts = name.rsplit('/').next()?.split('.');
    Some((parts.next()?.parse().ok()?, parts.next()?.to_owned()))
}

async fn read_votes(store: &dyn Store, folder: &str) -> Result<Votes, Error> {
    let (mut objects, mut votes) = (store.list(folder, None), Votes::new());
    while let Some(object) = objects.try_next().await? {
        votes.extend(parse(&object.name));
        if votes.len() > CHOICES_MAX {
            let why = format!("{folder} is damaged: it has too many files");
            return Err(Error::new(Fault::Damaged, why));
        }
    }
    Ok(votes)
}

/// The choices of a round, in ascending order.
fn choices(votes: &Votes, round: u32) -> Vec<&String> {
    let votes = votes.iter().filter(|vote| vote.0 == round);
    votes.map(|vote| &vote.1).collect()
}

/// Returns the candidate of one of the processes, and the same to all of them. `own` is unique, and has no `.` or `/`.
pub(crate) async fn elect(store: &dyn Store, folder: &str, own: &str) -> Result<String, Error> {
    let (mut round, mut choice) = (0_u32, own.to_owned());
    for _ in 0..VOTES_MAX {
        let votes = read_votes(store, folder).await?;
        let highest = votes.last().map_or(0, |vote| vote.0);
        round = round.saturating_add(1).max(highest);
        if let Some(&first) = choices(&votes, round).first() {
            choice.clone_from(first);
        }
        let name = format!("{folder}/{round}.{choice}.{own}");
        store.put(&name, Bytes::new()).await?;
        let votes = read_votes(store, folder).await?;
        let previous = choices(&votes, round - 1);
        if round > 1 && previous.iter().all(|other| **other == choice) {
            return Ok(choice);
        }
        // Processes that keep in step would otherwise each hold on to their own choice.
        if let Some(&first) = choices(&votes, round).first() {
            choice.clone_from(first);
        }
    }
    Err(Error::new(
        Fault::Unreachable,
        "other processes are creating its keyring; try again",
    ))
}
