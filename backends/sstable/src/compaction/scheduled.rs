//! A scheduled rewrite: a major compaction in steps, which any number of threads share.

use super::claims::Area;
use super::jobs::{Job, Jobs, Reason, Scene, Step};
use crate::key_range::KeyRange;
use crate::strategy::ids;
use crate::version::Version;

/// The progress of a scheduled rewrite, apart from its open jobs.
#[derive(Default)]
pub(super) struct Scheduled {
    /// The keys for which no job was opened yet.
    pub(super) unopened: Vec<KeyRange>,
    /// The areas of its running steps.
    pub(super) running: Vec<Area>,
}

impl Scheduled {
    /// The next step of an open job, or else of the first group in which one can begin.
    pub(super) fn next_step<'c>(
        &mut self,
        scene: &Scene<'_, 'c>,
        jobs: &mut Jobs,
    ) -> Option<Step<'c>> {
        let resumed = jobs.resume(scene, |job| job.reason == Reason::Scheduled);
        if resumed.is_some() {
            return resumed;
        }
        let (mut step, mut left) = (None, Vec::<KeyRange>::new());
        for range in std::mem::take(&mut self.unopened) {
            let mut rest = Some(range);
            while let Some(range) = rest.take_if(|_| step.is_none()) {
                let group = scene.version.group_of(&range.start);
                let keys = range.intersection(&group.range);
                rest = range.after(&keys);
                let mut waiting = Vec::new();
                for runs in scene.strategy.major_merges(group) {
                    let (keys, runs, reason) = (keys.clone(), ids(runs), Reason::Scheduled);
                    let job = Job {
                        area: Area { keys, runs },
                        reason,
                    };
                    if step.is_some() {
                        waiting.push(job);
                    } else {
                        let (first, rest) = jobs.first_step(scene, &job);
                        step = first;
                        waiting.extend(rest);
                    }
                }
                if step.is_some() {
                    // This merge includes the others that are open here.
                    let is_included =
                        |job: &Job| keys.intersection(&job.area.keys) == job.area.keys;
                    jobs.open
                        .retain(|job| job.reason == Reason::Scheduled || !is_included(job));
                    jobs.open.extend(waiting);
                } else if !waiting.is_empty() {
                    match left.last_mut() {
                        Some(last) if last.end.as_ref() == Some(&keys.start) => last.end = keys.end,
                        Some(_) | None => left.push(keys),
                    }
                }
            }
            left.extend(rest);
        }
        self.unopened = left;
        step
    }

    /// About how many bytes it has not reached; zero only if it is complete.
    pub(super) fn backlog_bytes(&self, version: &Version, jobs: &Jobs) -> u64 {
        let open = jobs
            .open
            .iter()
            .filter(|job| job.reason == Reason::Scheduled);
        let unopened = self.unopened.iter().cloned().map(Area::all_runs);
        let areas = open
            .map(|job| &job.area)
            .chain(&self.running)
            .cloned()
            .chain(unopened);
        let bytes_of = |area: Area| -> u64 {
            let groups = version.groups_in(&area.keys.start, area.keys.end.as_deref());
            let runs = groups
                .flat_map(|it| &it.runs)
                .filter(|it| area.runs.contains(&it.id));
            runs.flat_map(|run| run.within(&area.keys))
                .map(|it| it.bytes)
                .sum()
        };
        areas.map(bytes_of).sum()
    }
}
