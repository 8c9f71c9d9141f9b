//! Hands the scans of a staging table to the nodes. Any node can take any scan, and keeps nothing between two steps.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use cql_types::Token;
use futures_util::future::try_join_all;
use node_snapshot::{
    Id, Member, MissingRowsStep, RowComparison, RowScan, RowTally, ScanProgress, Step, StepError,
};

use crate::cluster::{Cluster, EXPORTS_AT_ONCE};

/// Equal ranges of all tokens, as many as so many nodes work on at once.
pub(crate) fn all_tokens(nodes: usize) -> Vec<RowScan> {
    let count = (nodes.max(1) * MissingRowsStep::SCANS_MAX) as u64;
    let start = |index: u64| index * (u64::MAX / count);
    let ranges = (0..count).map(|index| {
        let is_last = index + 1 == count;
        let last = if is_last {
            u64::MAX
        } else {
            start(index + 1) - 1
        };
        RowScan {
            first: Token::from_unsigned(start(index)).0,
            last: Token::from_unsigned(last).0,
            key: None,
            resume: None,
        }
    });
    ranges.collect()
}

/// One pass over a table.
pub(crate) struct RowScans<'s> {
    pub(crate) cluster: &'s Cluster<'s>,
    pub(crate) members: &'s [Member],
    pub(crate) comparison: RowComparison,
    /// The name of the table, unless refused rows are only counted. They are printed at once, because they can be many.
    pub(crate) name: Option<&'s str>,
    pub(crate) queue: RefCell<Vec<RowScan>>,
    /// It lists no refused rows.
    pub(crate) tally: RefCell<RowTally>,
    pub(crate) refused: Cell<u64>,
}

impl RowScans<'_> {
    /// Each group of nodes has one step at a time.
    pub(crate) async fn scan_all(&self) -> Result<(), String> {
        while self.has_scans() {
            let present = self.cluster.present(self.members);
            if present.is_empty() {
                return Err("no node that stores data is up; see `nodetool status`".to_owned());
            }
            let groups = present.chunks(present.len().div_ceil(EXPORTS_AT_ONCE));
            try_join_all(groups.map(|group| self.scan_on(group))).await?;
        }
        Ok(())
    }

    fn has_scans(&self) -> bool {
        !self.queue.borrow().is_empty()
    }

    async fn scan_on(&self, group: &[Member]) -> Result<(), StepError> {
        while self.has_scans() && !self.cluster.present(group).is_empty() {
            self.cluster.retry(async || self.round(group).await).await?;
        }
        Ok(())
    }

    /// Spreads scans from the queue over some nodes.
    fn assign_scans(&self, members: &[Member]) -> Vec<(Id, RowScan)> {
        let mut queue = self.queue.borrow_mut();
        let hosts = (0..MissingRowsStep::SCANS_MAX).flat_map(|_| members);
        hosts
            .map_while(|member| Some((member.host, queue.pop()?)))
            .collect()
    }

    /// A passing error counts only if no scan has got any further.
    async fn round(&self, group: &[Member]) -> Result<(), StepError> {
        let mut members = self.cluster.present(group);
        let scans = self.assign_scans(&members);
        members.truncate(scans.len());
        let step = Step::MissingRows(MissingRowsStep::Scan(self.comparison, scans.clone()));
        let responses = self
            .cluster
            .on_each_within::<Vec<ScanProgress>>(Duration::ZERO, &members, step)
            .await;
        // The node that is asked has had its retries.
        let responses = responses.map_err(|error| StepError::Permanent(error.to_string()))?;
        let (mut has_advanced, mut errors) = (false, Vec::new());
        for (member, response) in responses {
            let own = scans.iter().filter(|(host, _)| *host == member.host);
            let own = Vec::from_iter(own.map(|(_, scan)| scan.clone()));
            match response {
                Ok(all) if all.len() == own.len() => {
                    for (scan, mut progress) in own.iter().zip(all) {
                        has_advanced |=
                            progress.tally.rows > 0 || progress.rest.as_ref() != Some(scan);
                        errors.extend(progress.error.take());
                        self.note_progress(progress);
                    }
                }
                Ok(_) => {
                    let why = format!("node {} has taken other scans", member.address);
                    errors.push(StepError::Permanent(why));
                }
                Err(error) => {
                    self.queue.borrow_mut().extend(own);
                    let has_others = self.cluster.present(self.members).len() > 1;
                    match error {
                        StepError::Transient(why) if has_others => {
                            self.cluster.give_up(member.host, &why);
                        }
                        StepError::Transient(_) | StepError::Permanent(_) => errors.push(error),
                    }
                }
            }
        }
        let is_permanent = |error: &&StepError| matches!(error, StepError::Permanent(_));
        let passing = errors.first().filter(|_| !has_advanced);
        let error = errors.iter().find(is_permanent).or(passing);
        error.cloned().map_or(Ok(()), Err)
    }

    fn note_progress(&self, mut progress: ScanProgress) {
        for line in std::mem::take(&mut progress.tally.refused) {
            self.refused.set(self.refused.get() + 1);
            if let Some(name) = self.name {
                let text = format!("refused: {name} WHERE {line}");
                self.cluster.progress.note(&text);
            }
        }
        self.tally.borrow_mut().add_tally(progress.tally);
        match progress.rest {
            Some(rest) => self.queue.borrow_mut().push(rest),
            None => self.cluster.progress.advance(1, 0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ranges_have_each_token_once() {
        for nodes in [1, 3, 200] {
            let ranges = all_tokens(nodes);
            assert_eq!(ranges[0].first, i64::MIN);
            assert_eq!(ranges[ranges.len() - 1].last, i64::MAX);
            assert!(ranges.windows(2).all(|two| two[0].last + 1 == two[1].first));
        }
    }
}
