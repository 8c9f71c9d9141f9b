//! The conformance suite: a check for each clause of the [`contract`](crate::contract).
//!
//! An engine brings an [`EngineUnderTest`] (how to open it, and which faults it can be given), and gets
//! - tests, by [`backend_conformance!`](crate::backend_conformance): one `#[test]` for each check;
//! - a [`Report`], by [`run`]: printed as text or JSON.
//!
//! Every check gets a fresh engine under test. A check that needs a [`FaultKind`] which the engine under test lacks is skipped and says so, and
//! so is one for a [`Feature`] that the engine does not declare; a report leaves out those of the optional clauses. A feature
//! that it declares and does not have is found by these checks. One that would have no effect gets a warning on standard error.

mod bytes;
mod changes;
mod compaction;
mod concurrency;
mod durability;
mod encrypted;
mod engine_under_test;
mod errors;
mod files;
mod filters;
mod fixtures;
mod ingest;
mod keyring;
mod lifecycle;
mod operands;
mod optional;
mod order;
mod parallel;
mod pieces;
mod range_options;
mod report;
mod snapshots;
mod token_hooks;

pub use encrypted::Encrypted;
pub use engine_under_test::{EngineUnderTest, FaultKind, Faults, WriteFault};
pub use optional::OptionalCheck;
pub use report::{Check, Failure, Missing, Outcome, Report, Verdict};

pub use crate::feature::Feature;
use crate::open::Factory;

/// The former name of [`EngineUnderTest`]; engines written against earlier releases use it.
pub use engine_under_test::EngineUnderTest as Subject;

/// Hands the list of checks to a macro: `name "clauses" function`.
#[doc(hidden)]
#[macro_export]
macro_rules! for_each_conformance_check {
    ($callback:path, $($arguments:tt)*) => {
        $callback! { $($arguments)* ;
            empty_and_odd_keys "C1" bytes::empty_and_odd_keys,
            longest_keys "C1" bytes::longest_keys,
            large_values "C1" bytes::large_values,
            wrong_lengths_are_refused "C1 C8" bytes::wrong_lengths_are_refused,
            scans_are_ordered "C2" order::scans_are_ordered,
            every_bound_both_ways "C3" order::every_bound_both_ways,
            crossed_bounds_are_empty "C3" order::crossed_bounds_are_empty,
            ranges_agree_with_a_model "C2 C3 C4" order::ranges_agree_with_a_model,
            newest_wins_whole "C4" ingest::newest_wins_whole,
            deletes_hide "C4" ingest::deletes_hide,
            order_is_enforced "C8" ingest::order_is_enforced,
            nothing_shows_before_finish "C9" ingest::nothing_shows_before_finish,
            abort_leaves_nothing "C12" ingest::abort_leaves_nothing,
            one_ingest_at_a_time "C13" ingest::one_ingest_at_a_time,
            an_ingest_lives_beside_compactions "C9 C13" ingest::an_ingest_lives_beside_compactions,
            empty_ingest_changes_nothing "C9" ingest::empty_ingest_changes_nothing,
            snapshots_stand_still "C5" snapshots::snapshots_stand_still,
            scans_outlive_their_makers "C6" snapshots::scans_outlive_their_makers,
            scan_ends_for_good "C6" snapshots::scan_ends_for_good,
            multi_get_equals_gets "C7" snapshots::multi_get_equals_gets,
            read_options_change_no_value "C33" snapshots::read_options_change_no_value,
            finished_ingests_survive_reopen "C10" durability::finished_ingests_survive_reopen,
            aborted_ingests_leave_no_bytes "C12" durability::aborted_ingests_leave_no_bytes,
            power_loss_keeps_what_finished "C10 C11" durability::power_loss_keeps_what_finished,
            power_loss_in_finish_is_all_or_nothing "C11" durability::power_loss_in_finish_is_all_or_nothing,
            full_disk_ingest_resumes "C14" errors::full_disk_ingest_resumes,
            io_error_ingest_resumes "C14" errors::io_error_ingest_resumes,
            full_disk_compaction_resumes "C15" errors::full_disk_compaction_resumes,
            health_tells "C29" errors::health_tells,
            reads_do_not_wait_for_an_install "C16" concurrency::reads_do_not_wait_for_an_install,
            readers_see_whole_ingests "C9 C17" concurrency::readers_see_whole_ingests,
            compaction_is_invisible "C18" compaction::compaction_is_invisible,
            compaction_ends "C19" compaction::compaction_ends,
            compaction_drops_hidden_versions "C18" compaction::compaction_drops_hidden_versions,
            hooks_run_in_key_order "C20" compaction::hooks_run_in_key_order,
            hooks_never_resurrect "C21" compaction::hooks_never_resurrect,
            everything_shows_every_key "C22" compaction::everything_shows_every_key,
            hooks_do_not_disturb_snapshots "C5 C21" compaction::hooks_do_not_disturb_snapshots,
            discarded_ranges_come_back "C23" compaction::discarded_ranges_come_back,
            discard_keeps_the_neighbours "C23" compaction::discard_keeps_the_neighbours,
            checkpoint_opens_with_its_content "C24" lifecycle::checkpoint_opens_with_its_content,
            checkpoint_wants_an_empty_place "C24" lifecycle::checkpoint_wants_an_empty_place,
            verify_accepts_good_data "C25" lifecycle::verify_accepts_good_data,
            damage_is_found "C25 C26" lifecycle::damage_is_found,
            damage_does_not_spread "C26 C31" lifecycle::damage_does_not_spread,
            open_makes_and_locks "C27" lifecycle::open_makes_and_locks,
            close_refuses_and_releases "C28" lifecycle::close_refuses_and_releases,
            statistics_follow_the_data "C30" lifecycle::statistics_follow_the_data,
            what_is_missing_is_said "C32" lifecycle::what_is_missing_is_said,
        }
    };
}

/// Hands the list of optional checks to a macro: `name "clauses" feature module`.
#[doc(hidden)]
#[macro_export]
macro_rules! for_each_optional_check {
    ($callback:path) => {
        $callback! {
            changes_are_what_came_later "C43" Changes changes,
            changes_outlast_compactions_and_reopens "C43" Changes changes,
            ingests_apply_in_install_order "C34" Concurrency parallel,
            threads_ingest_and_compact "C34 C35" Concurrency parallel,
            compactions_do_not_wait_for_each_other "C35" Concurrency parallel,
            operands_agree_with_a_model "C36" Merge operands,
            operands_need_an_operator "C36" Merge operands,
            operands_do_not_mend_damage "C37" Merge operands,
            hooks_act_on_partial_values "C38" Merge operands,
            other_versions_include_later_ingests "C38" Merge parallel,
            properties_cover_every_entry "C39" Merge operands,
            ranges_are_compressed_as_asked "C40" RangeOptions range_options,
            changed_options_change_no_value "C40" RangeOptions range_options,
            an_import_reads_as_its_export "C41 C42" Files files,
            an_export_has_only_its_range "C41" Files files,
            an_import_replaces_its_range_below_its_ingest "C42" Files files,
            imported_keys_are_changes "C42 C43" Files files,
            bad_chunks_are_refused "C42" Files files,
            an_unfinished_import_leaves_nothing "C42" Files files,
            a_keyring_encrypts_what_was_in_the_clear "C45" Encryption keyring,
            only_its_keyring_opens_a_database "C46" Encryption keyring,
            pieces_keep_their_ids "C47" Pieces pieces,
            other_content_has_other_ids "C47" Pieces pieces,
            imported_pieces_read_as_their_range "C47 C48" Pieces pieces,
            pieces_out_of_order_are_refused "C48" Pieces pieces,
            filters_stay_within_their_limit "C49" FilterMemory filters,
        }
    };
}

macro_rules! optional_check_list {
    ($($name:ident $clauses:literal $feature:ident $module:ident,)*) => {
        /// The checks of the optional clauses.
        pub const OPTIONAL_CHECKS: &[OptionalCheck] = &[$(OptionalCheck {
            check: Check { name: stringify!($name), clauses: $clauses, body: $module::$name },
            feature: Feature::$feature,
        },)*];
    };
}

crate::for_each_optional_check!(optional_check_list);

macro_rules! check_list {
    (; $($name:ident $clauses:literal $module:ident :: $function:ident,)*) => {
        /// Every check that binds all engines, in the order of the contract's chapters.
        pub const CHECKS: &[Check] = &[$(
            Check { name: stringify!($name), clauses: $clauses, body: $module::$function },
        )*];
    };
}

crate::for_each_conformance_check!(check_list,);

fn checks_for(factory: &dyn Factory) -> impl Iterator<Item = &'static Check> {
    let optional = OPTIONAL_CHECKS.iter();
    let supported = optional.filter(|optional| optional.feature.is_supported_by(factory));
    CHECKS
        .iter()
        .chain(supported.map(|optional| &optional.check))
}

fn print_skipped(clauses: &str, name: &str, why: impl std::fmt::Display) {
    // Past the harness, which keeps what passing tests print to itself.
    let line = format!("skipped {clauses:8} {name}: {why}\n");
    std::io::Write::write_all(&mut std::io::stdout(), line.as_bytes()).ok();
}

/// Runs every check that binds the engine, each on a fresh engine under test.
pub fn run(make: &dyn Fn() -> Box<dyn EngineUnderTest>) -> Report {
    let under_test = make();
    let engine = under_test.factory().name().to_owned();
    let checks = Vec::from_iter(checks_for(under_test.factory()));
    drop(under_test);
    Report {
        engine,
        outcomes: checks.iter().map(|check| check.run(make)).collect(),
    }
}

/// Runs one check as a test.
///
/// # Panics
/// When the check fails, or lacks a fault: then it is no test, and [`backend_conformance!`](crate::backend_conformance) leaves it
/// out by name. What the engine says that it cannot do is told, and passes.
#[doc(hidden)]
pub fn run_as_test(name: &str, make: &dyn Fn() -> Box<dyn EngineUnderTest>) {
    let mut optional = OPTIONAL_CHECKS.iter();
    if let Some(OptionalCheck { check, feature }) = optional.find(|it| it.check.name == name)
        && !feature.is_supported_by(make().factory())
    {
        let why = format!("the engine does not support {}", feature.name());
        return print_skipped(check.clauses, name, why);
    }
    let outcome = (CHECKS.iter())
        .chain(OPTIONAL_CHECKS.iter().map(|optional| &optional.check))
        .find(|check| check.name == name)
        .map(|check| check.run(make));
    match outcome {
        Some(Outcome {
            clauses,
            verdict: Verdict::Failed { reason },
            ..
        }) => {
            panic!("{clauses}: {reason}");
        }
        Some(Outcome {
            clauses,
            verdict:
                Verdict::Skipped {
                    missing: missing @ Missing::Fault(_),
                },
            ..
        }) => {
            panic!(
                "{clauses} is not checked: {missing}; prove it in another way and leave this check out by name"
            );
        }
        Some(Outcome {
            clauses,
            verdict:
                Verdict::Skipped {
                    missing: missing @ Missing::Capability(_),
                },
            ..
        }) => print_skipped(clauses, name, missing),
        Some(Outcome {
            verdict: Verdict::Passed,
            ..
        }) => {}
        None => panic!("there is no check {name}"),
    }
}

/// Hands each check to `conformance_test`, which the caller has defined.
#[doc(hidden)]
#[macro_export]
macro_rules! each_conformance_test {
    (; $($name:ident $clauses:literal $module:ident :: $function:ident,)*) => {
        $(conformance_test!($name $clauses);)*
    };
}

/// The same for the optional checks.
#[doc(hidden)]
#[macro_export]
macro_rules! each_optional_test {
    ($($name:ident $clauses:literal $feature:ident $module:ident,)*) => {
        $(conformance_test!($name $clauses);)*
    };
}

/// `$d` is a dollar sign, for the inner macro.
#[doc(hidden)]
#[macro_export]
macro_rules! conformance_tests {
    (($d:tt) $make:expr, $($left_out:ident)*) => {
        /// The test of a check, unless it is left out.
        macro_rules! conformance_test {
            $(($left_out $d clauses:literal) => {};)*
            ($d name:ident $d clauses:literal) => {
                #[doc = concat!("Clause ", $d clauses, " of the storage contract.")]
                #[test]
                fn $d name() {
                    $crate::conformance::run_as_test(stringify!($d name), &|| {
                        ::std::boxed::Box::new($make) as ::std::boxed::Box<dyn $crate::conformance::EngineUnderTest>
                    });
                }
            };
        }
        $crate::for_each_conformance_check!($crate::each_conformance_test,);
        $crate::for_each_optional_check!($crate::each_optional_test);
    };
}

/// Makes every conformance check a test of this module.
///
/// The argument is an expression that makes a fresh [`EngineUnderTest`](crate::conformance::EngineUnderTest). Checks that need a fault which
/// the engine under test cannot be given fail, so that nobody takes them for passed; leave them out by name, and prove their clauses
/// elsewhere:
///
/// ```text
/// backend::backend_conformance!(MyEngine::new());
/// backend::backend_conformance!(MyEngine::new(), without power_loss_keeps_what_finished);
/// ```
#[macro_export]
macro_rules! backend_conformance {
    ($make:expr) => {
        $crate::conformance_tests!(($) $make,);
    };
    ($make:expr, without $($left_out:ident)+) => {
        $crate::conformance_tests!(($) $make, $($left_out)+);
    };
}
