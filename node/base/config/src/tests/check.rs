//! `--check-options` reads the same sources as a start, and never asks for one.

use rstest::rstest;

use super::{config, loaded, problem};
use crate::Loaded;

const CHECK: &str = "--check-options";

#[rstest]
#[case::first(&[CHECK, "--smp", "1", "--wait-for-init"])]
#[case::after_a_flag_whose_value_is_optional(&["--smp", "1", "--wait-for-init", CHECK])]
fn a_check_has_the_options_and_warnings_of_a_start(#[case] flags: &[&str]) {
    let file = "rack: r7\nconcurrent_reads: 7\n";
    let environment = [("MESSINA_DC", "east"), ("MESSINA_API_PROT", "1")];
    let Loaded::Check(checked) = loaded(file, &environment, flags).unwrap() else {
        panic!("a check was asked for")
    };
    let started = config(file, &environment, &["--smp", "1", "--wait-for-init"]);
    assert_eq!(checked.options, started.options);
    assert_eq!(checked.warnings, started.warnings);
    let warnings = checked.warnings.join("\n");
    assert!(warnings.contains("MESSINA_API_PROT"), "{warnings}");
}

#[rstest]
#[case::name_in_the_file("no_such_option: 1", &[], &[])]
#[case::value_in_the_file("smp: many", &[], &[])]
#[case::variable("", &[("MESSINA_HOLD_UPGRADE", "perhaps")], &[])]
#[case::misspelled_hold("", &[("MESSINA_HOLD_UPGRAD", "true")], &[])]
#[case::hold_in_another_order("", &[("MESSINA_UPGRADE_HOLD", "true")], &[])]
#[case::flag("", &[], &["--backend", "paper"])]
#[case::contradiction("", &[], &["--api-port", "9042"])]
#[case::missing_file("", &[], &["--options-file", "missing.yaml"])]
fn a_check_has_the_errors_of_a_start(
    #[case] file: &str,
    #[case] environment: &[(&str, &str)],
    #[case] flags: &[&str],
) {
    let checked = problem(file, environment, &[&[CHECK][..], flags].concat());
    assert_eq!(checked, problem(file, environment, flags));
}

#[test]
fn it_is_no_option() {
    assert!(problem("check_options: true", &[], &[]).contains("unknown option"));
    let warnings = config("", &[("MESSINA_CHECK_OPTIONS", "true")], &[]).warnings;
    assert!(warnings.concat().contains("unknown option"), "{warnings:?}");
    assert!(problem("", &[], &["--check-options=false"]).contains(CHECK));
}

/// The Helm chart learns from the help whether an image has the flag.
#[test]
fn the_help_names_it() {
    let Loaded::Print(help) = loaded("", &[], &["--help"]).unwrap() else {
        panic!("help was asked for")
    };
    assert!(help.contains(CHECK), "{help}");
}
