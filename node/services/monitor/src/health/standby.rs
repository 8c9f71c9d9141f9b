//! Whether a standby is consistent, and how far it is behind its source.
//!
//! An application may move to a target that is not read-only without a promotion, and that cluster must stay healthy. So
//! other writers, stopped tables and the delay of such a target are shown, and are no problems.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_schema::{Schema, StandbyState};
use cql_types::{CqlType, TableId, Uuid, to_text};
use node_api::{DataProblem, StandbyStatus};
use node_env::{Metric, metrics};

use super::words;
use crate::standby_positions::{Position, StandbyPositions, positions_of};

/// A read-only standby with a longer delay is behind.
const DELAY_MAX: Duration = Duration::from_secs(60);

const FOLLOWER: &str = "`messina copy --follow`";

/// A table that is being copied, is followed or is stopped.
struct StandbyTable {
    id: TableId,
    /// The table that has its position.
    positions: Option<TableId>,
    name: String,
    state: StandbyState,
    follower: Uuid,
    is_read_only: bool,
    is_strongly_consistent: bool,
}

/// The standby's tables in the schema that was seen last, by name.
#[derive(Default)]
pub(super) struct StandbyTables {
    schema: Option<Schema>,
    tables: Vec<StandbyTable>,
}

impl StandbyTables {
    /// Looks at all tables, if the schema has changed.
    pub(super) fn observe(&mut self, schema: &Schema) {
        if self.schema.as_ref().is_some_and(|seen| seen.is(schema)) {
            return;
        }
        let tables = schema.keyspaces().flat_map(|keyspace| {
            keyspace.tables.values().filter_map(move |table| {
                let standby = table.standby()?;
                let is_shown = standby.is_followed() || standby.state == StandbyState::Stopped;
                is_shown.then(|| StandbyTable {
                    id: table.id,
                    positions: positions_of(keyspace).map(|positions| positions.id),
                    name: words::full_name(table),
                    state: standby.state,
                    follower: standby.follower,
                    is_read_only: standby.is_read_only,
                    is_strongly_consistent: table.is_strongly_consistent,
                })
            })
        });
        (self.schema, self.tables) = (Some(schema.clone()), tables.collect());
    }

    /// `now` is monotonic.
    pub(super) fn health(
        &self,
        positions: &StandbyPositions,
        now: Duration,
        wall_millis: i64,
    ) -> StandbyHealth {
        let position = |table: &StandbyTable| positions.get(table.positions, table.id, now);
        StandbyHealth::of(&self.tables, position, wall_millis)
    }
}

/// The names of the tables, by what is to be said of them.
#[derive(Default)]
struct Findings<'t> {
    /// With the problem that the follower has stored.
    reported: Vec<(&'t str, String)>,
    copying: Vec<&'t str>,
    without_time: Vec<&'t str>,
    /// With the reason.
    unknown: Vec<(&'t str, String)>,
    written: Vec<&'t str>,
    unordered: Vec<&'t str>,
    stopped: Vec<&'t str>,
    /// The tables that are copied already, with the time up to which they have all changes.
    times: Vec<(&'t StandbyTable, i64)>,
}

impl<'t> Findings<'t> {
    fn of(
        tables: &'t [StandbyTable],
        position: impl Fn(&StandbyTable) -> Result<Position, String>,
    ) -> Self {
        let (mut found, mut ordered) = (Self::default(), Vec::new());
        // The ordered tables of a follower are applied together, but only those that were written store the time.
        let mut shared = BTreeMap::<Uuid, i64>::new();
        for table in tables {
            let (name, is_copying) = (&*table.name, table.state == StandbyState::Copying);
            if table.state == StandbyState::Stopped {
                found.stopped.push(name);
                continue;
            }
            let position = match position(table) {
                Ok(position) => position,
                Err(why) => {
                    found.unknown.push((name, why));
                    found.copying.extend(is_copying.then_some(name));
                    continue;
                }
            };
            found.written.extend(position.is_written.then_some(name));
            match position.problem {
                Some(problem) => found.reported.push((name, problem)),
                None if is_copying => found.copying.push(name),
                None if position.current_at.is_none() => found.without_time.push(name),
                None => {}
            }
            let Some(own) = position.current_at else {
                continue;
            };
            if position.is_ordered {
                let highest = shared.entry(table.follower).or_insert(own);
                *highest = own.max(*highest);
                ordered.extend((!is_copying).then_some(table));
            } else if !is_copying {
                found.times.push((table, own));
                let lacks_order = table.is_strongly_consistent;
                found.unordered.extend(lacks_order.then_some(name));
            }
        }
        for table in ordered {
            let time = shared.get(&table.follower);
            found.times.extend(time.map(|time| (table, *time)));
        }
        if !found.unknown.is_empty() {
            // A row that was not read may have the lowest time, or the one that others share.
            found.times.clear();
        }
        found
    }

    fn inconsistencies(&self) -> Vec<DataProblem> {
        let problem = |subject: &str, cause: String, remedy: String| DataProblem {
            kind: "standby_inconsistent".to_owned(),
            subject: subject.to_owned(),
            text: format!("The standby is not consistent: {cause}"),
            remedy,
        };
        let reported = self.reported.split_first().map(|((name, text), others)| {
            let others = Vec::from_iter(others.iter().map(|(name, _)| *name));
            let others = list(&others).map(|names| format!(" (there are problems of {names} too)"));
            problem(
                "problem",
                format!(
                    "its follower says of {name}: \"{text}\"{}",
                    others.unwrap_or_default()
                ),
                format!("remove the cause, and start {FOLLOWER} again if it has exited"),
            )
        });
        let wait = || format!("wait for {FOLLOWER}, or start it again if it has exited");
        let copying = list(&self.copying).map(|names| {
            problem(
                "copying",
                format!("the copy of {names} is not whole yet"),
                wait(),
            )
        });
        let without_time = list(&self.without_time).map(|names| {
            let cause = format!(
                "its follower has stored no time up to which it has all changes of {names}"
            );
            problem("without_time", cause, wait())
        });
        [reported, copying, without_time]
            .into_iter()
            .flatten()
            .collect()
    }

    fn unknown(&self) -> Option<DataProblem> {
        let (_, why) = self.unknown.first()?;
        let names = list(&Vec::from_iter(self.unknown.iter().map(|(name, _)| *name)))?;
        Some(DataProblem {
            kind: "standby_unknown".to_owned(),
            subject: String::new(),
            text: format!(
                "The state of the standby is unknown, because this node lacks the positions of {names}: {why}"
            ),
            remedy:
                "if this lasts, start the nodes that are down, and check the load of the others"
                    .to_owned(),
        })
    }

    fn behind(&self, wall_millis: i64) -> Option<DataProblem> {
        let read_only = self.times.iter().filter(|(table, _)| table.is_read_only);
        let (table, time) = read_only.min_by_key(|(_, time)| *time)?;
        let delay = Some(delay(*time, wall_millis)).filter(|delay| *delay > DELAY_MAX)?;
        Some(DataProblem {
            kind: "standby_behind".to_owned(),
            subject: String::new(),
            text: format!(
                "The standby is behind: {} lacks the source's changes for {}, because no follower runs, it does not reach the source, or it is too slow",
                table.name,
                words::duration(delay)
            ),
            remedy: format!(
                "start {FOLLOWER} or read its warnings, and check the clocks of both clusters; if the source is lost, run `messina promote`"
            ),
        })
    }

    fn summary(&self, status: &StandbyStatus) -> String {
        let tables = match status.tables {
            1 => "1 table".to_owned(),
            count => format!("{count} tables"),
        };
        let writers = if status.read_only { "is" } else { "is not" };
        let state = match (status.consistent, status.whole_until) {
            (Some(false), _) => "It is not consistent.".to_owned(),
            (Some(true), Some(time)) => {
                let time = to_text(&CqlType::Timestamp, &time.to_be_bytes());
                format!(
                    "It is consistent, and whole up to {}.",
                    time.unwrap_or_default()
                )
            }
            _ => "Whether it is consistent is unknown.".to_owned(),
        };
        let delay = status.delay_seconds.zip(status.slowest_table.as_ref());
        let sentences = [
            (status.tables > 0).then(|| format!("The standby has {tables}, and {writers} read-only. {state}")),
            delay.map(|(seconds, name)| format!("The delay is {seconds:.1} s ({name}).")),
            list(&self.unordered).map(|names| format!("Transactions arrive in parts in {names}.")),
            list(&self.written).map(|names| format!("Others have written to {names}.")),
            list(&self.stopped).map(|names| {
                format!("The standby has stopped following {names}; system.messina_standby_tables has the cause.")
            }),
        ];
        Vec::from_iter(sentences.into_iter().flatten()).join(" ")
    }
}

fn list(names: &[&str]) -> Option<String> {
    (!names.is_empty()).then(|| words::tables(names.iter().map(|name| (*name).to_owned())))
}

/// The source's clock may be ahead of this node's.
fn delay(time: i64, wall_millis: i64) -> Duration {
    Duration::from_millis(wall_millis.saturating_sub(time).try_into().unwrap_or(0))
}

/// The standby at one moment.
#[derive(Default)]
pub(super) struct StandbyHealth {
    /// `None` if the cluster is no standby.
    pub(super) status: Option<StandbyStatus>,
    pub(super) problems: Vec<DataProblem>,
    is_behind: bool,
}

impl StandbyHealth {
    fn of(
        tables: &[StandbyTable],
        position: impl Fn(&StandbyTable) -> Result<Position, String>,
        wall_millis: i64,
    ) -> Self {
        if tables.is_empty() {
            return Self::default();
        }
        let found = Findings::of(tables, position);
        let mut followed = tables
            .iter()
            .filter(|one| one.state != StandbyState::Stopped);
        let count = followed.clone().count();
        let mut problems = found.inconsistencies();
        let is_known = !problems.is_empty() || count > 0 && found.unknown.is_empty();
        let consistent = is_known.then_some(problems.is_empty());
        let slowest = found.times.iter().min_by_key(|(_, time)| *time);
        let time = slowest.map(|(_, time)| *time);
        let mut status = StandbyStatus {
            tables: count,
            read_only: count > 0 && followed.all(|one| one.is_read_only),
            consistent,
            whole_until: time.filter(|_| consistent == Some(true)),
            delay_seconds: time.map(|time| delay(time, wall_millis).as_secs_f64()),
            slowest_table: slowest.map(|(table, _)| table.name.clone()),
            written_tables: found.written.len(),
            unordered_tables: found.unordered.len(),
            stopped_tables: found.stopped.len(),
            summary: String::new(),
        };
        status.summary = found.summary(&status);
        let behind = found.behind(wall_millis);
        let is_behind = behind.is_some();
        problems.extend(found.unknown().into_iter().chain(behind));
        Self {
            status: Some(status),
            problems,
            is_behind,
        }
    }

    pub(super) fn metrics(&self) -> Vec<Metric> {
        let status = self.status.as_ref().filter(|status| status.tables > 0);
        metrics! {
            /// Tables of the cluster that a follower copies or follows.
            Gauge "messina_standby_tables" = status.map_or(0_usize, |status| status.tables),
            /// 0 while the standby is not consistent or its positions are unknown; 1 otherwise, also without a standby.
            Gauge "messina_standby_consistent" = status.is_none_or(|status| status.consistent == Some(true)),
            /// Delay of the standby's slowest table that is copied already; absent if it is unknown, and 0 without a standby.
            Gauge "messina_standby_delay_seconds" = status.map_or(Some(0.0_f64), |status| status.delay_seconds),
            /// 1 while a read-only table of the standby has a delay above 60 s.
            Gauge "messina_standby_behind" = self.is_behind,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_000_000;

    /// Judges the tables `k.t0`, `k.t1` and so on, each given by its marks and its delay in seconds.
    ///
    /// `c` is copying, `x` stopped, `r` read-only, `s` strongly consistent, `o` ordered, `2` has another follower, `w` is
    /// written, `p` has a problem, and `?` cannot be read.
    fn judge(given: &[(&str, Option<i64>)]) -> StandbyHealth {
        let tables = (0..).zip(given).map(|(number, (marks, _))| StandbyTable {
            id: TableId(Uuid::from_u128(number)),
            positions: None,
            name: format!("k.t{number}"),
            state: match marks.chars().next() {
                Some('c') => StandbyState::Copying,
                Some('x') => StandbyState::Stopped,
                _ => StandbyState::Following,
            },
            follower: Uuid::from_u128(marks.contains('2').into()),
            is_read_only: marks.contains('r'),
            is_strongly_consistent: marks.contains('s'),
        });
        let position = |table: &StandbyTable| {
            let (marks, delay) = given[usize::try_from(table.id.0.as_u128()).unwrap()];
            let position = Position {
                current_at: delay.map(|seconds| NOW.saturating_sub(seconds.saturating_mul(1_000))),
                is_ordered: marks.contains('o'),
                problem: marks.contains('p').then(|| "it lacks <CDC>".to_owned()),
                is_written: marks.contains('w'),
            };
            (!marks.contains('?'))
                .then_some(position)
                .ok_or_else(|| "no leader".to_owned())
        };
        StandbyHealth::of(&Vec::from_iter(tables), position, NOW)
    }

    fn kinds(health: &StandbyHealth) -> Vec<&str> {
        health.problems.iter().map(|one| &*one.kind).collect()
    }

    fn slowest(given: &[(&str, Option<i64>)]) -> Option<(String, f64)> {
        let status = judge(given).status.unwrap();
        status.slowest_table.zip(status.delay_seconds)
    }

    #[test]
    fn the_ordered_tables_of_one_follower_share_their_highest_time() {
        let mut given = vec![("rso", Some(900)), ("rso", Some(2)), ("r", Some(1))];
        let health = judge(&given);
        assert_eq!(kinds(&health), [""; 0]);
        let status = health.status.unwrap();
        assert_eq!(status.whole_until, Some(NOW - 2_000));
        let start = "The standby has 3 tables, and is read-only. It is consistent, and whole up to 1970-01-01";
        assert!(status.summary.starts_with(start), "{status:?}");
        assert!(
            status.summary.ends_with("The delay is 2.0 s (k.t0)."),
            "{status:?}"
        );
        given.push(("r", Some(7)));
        assert_eq!(slowest(&given), Some(("k.t3".to_owned(), 7.0)));
        given.push(("rso2", Some(9)));
        assert_eq!(slowest(&given), Some(("k.t4".to_owned(), 9.0)));
    }

    #[test]
    fn a_copy_a_missing_time_and_a_problem_make_it_inconsistent() {
        for (table, cause) in [
            (("c", None), "the copy of k.t1"),
            (("cso", Some(1)), "the copy of k.t1"),
            (("so", None), "no time"),
            (("p", Some(1)), "k.t1: \"it lacks <CDC>\""),
            (("cp", None), "k.t1: \"it lacks <CDC>\""),
        ] {
            let health = judge(&[("so", Some(1)), table]);
            assert_eq!(kinds(&health), ["standby_inconsistent"]);
            let text = &health.problems[0].text;
            assert!(
                text.contains("not consistent") && text.contains(cause),
                "{text}"
            );
            let status = health.status.unwrap();
            assert_eq!((status.consistent, status.whole_until), (Some(false), None));
            assert_eq!(status.delay_seconds, Some(1.0));
        }
    }

    #[test]
    fn only_a_read_only_table_can_be_behind() {
        assert_eq!(kinds(&judge(&[("r", Some(60)), ("", Some(900))])), [""; 0]);
        for delay in [61, i64::MAX] {
            let health = judge(&[("", Some(900)), ("r", Some(delay))]);
            assert_eq!(kinds(&health), ["standby_behind"]);
            assert!(health.is_behind && health.problems[0].text.contains("k.t1"));
        }
        for ahead in [-5, i64::MIN] {
            assert_eq!(
                slowest(&[("r", Some(ahead))]),
                Some(("k.t0".to_owned(), 0.0))
            );
        }
    }

    #[test]
    fn a_position_that_cannot_be_read_leaves_nothing_certain() {
        let health = judge(&[("rso", Some(900)), ("rso?", Some(1))]);
        assert_eq!(kinds(&health), ["standby_unknown"]);
        assert!(health.problems[0].text.ends_with("k.t1: no leader"));
        let status = health.status.unwrap();
        let known = (status.consistent, status.whole_until, status.delay_seconds);
        assert_eq!(known, (None, None, None));
        let status = judge(&[("c?", None)]).status.unwrap();
        assert_eq!(status.consistent, Some(false));
    }

    #[test]
    fn a_target_that_the_application_has_moved_to_has_no_problem() {
        let health = judge(&[("w", Some(900)), ("s", Some(900)), ("x?", None)]);
        assert_eq!(kinds(&health), [""; 0]);
        let StandbyStatus {
            tables,
            read_only,
            summary,
            ..
        } = health.status.unwrap();
        assert_eq!((tables, read_only), (2, false));
        for part in [
            "900.0 s",
            "written to k.t0",
            "parts in k.t1",
            "following k.t2",
        ] {
            assert!(summary.contains(part), "{summary}");
        }
        let health = judge(&[("x?", None)]);
        assert_eq!(kinds(&health), [""; 0]);
        assert_eq!(health.status.unwrap().stopped_tables, 1);
        assert!(judge(&[]).status.is_none());
    }

    #[test]
    fn a_thousand_tables_make_few_short_sentences() {
        let given = ["c", "pw", "", "?", "x"]
            .map(|marks| (marks, None))
            .repeat(200);
        let health = judge(&given);
        let texts = health.problems.iter().map(|one| one.text.len());
        assert!(texts.sum::<usize>() + health.status.unwrap().summary.len() < 1_200);
    }
}
