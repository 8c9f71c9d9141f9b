//! What the command lines mean.

use node_archive::LATEST;
use node_nodetool::remote::{BackupSchedule, BackupSettings};

use super::*;
use crate::arguments::target_at;
use crate::restore_request::{Request, State};
use crate::set_command;

const ID: &str = "20270301T140400.000Z";
const TIME: i64 = 1_803_909_840_000_000;

fn holds_backups(path: &str) -> bool {
    ["saved", "status"].contains(&path)
}

/// The names of the commands of a line, and the matches of the last.
fn parsed(line: &str) -> (String, ArgMatches) {
    let words = format!("messina {line}");
    let words = Vec::from_iter(words.split(' ').map(OsString::from));
    let (mut given, mut names) = (parse(&words, holds_backups).unwrap(), Vec::new());
    while let Some((name, inner)) = given.remove_subcommand() {
        names.push(name);
        given = inner;
    }
    (names.join(" "), given)
}

#[test]
fn each_command_with_a_location_takes_its_region() {
    for command in [
        "restore",
        "restore --from",
        "backup",
        "backup list",
        "backup set",
        "backup schedule set",
    ] {
        let (_, given) = parsed(&format!("{command} s3://bucket --region eu-west-1"));
        let region = target_at(&given, "s3://bucket").unwrap().location.region;
        assert_eq!(region.as_deref(), Some("eu-west-1"), "{command}");
    }
}

#[test]
fn the_help_of_a_command_has_no_flag_that_it_refuses() {
    let parse_words = |words: &[&str]| {
        let line = ["messina", "backup"].iter().chain(words);
        parse(&Vec::from_iter(line.map(OsString::from)), |_| false)
    };
    for command in schedule_command::SHORT_NAMES {
        let help = parse_words(&[command, "--help"]).unwrap_err().to_string();
        assert!(help.contains("--host"), "{help}");
        assert!(!help.contains("--key-file"), "{help}");
        assert_eq!(help.contains("--endpoint"), command == "set", "{help}");
        // The refusal, which has the reason, needs the flag in the matches of `backup`.
        let given = parse_words(&[command, "--key-file", "key"]).unwrap();
        let backup = given.subcommand_matches("backup").unwrap();
        assert_eq!(text(backup, "key-file"), Some("key"));
    }
}

#[test]
fn a_word_is_a_command_unless_its_directory_holds_backups() {
    for (line, names) in [
        ("backup now", "backup now"),
        ("backup status", "backup"),
        ("backup status --only k", "backup"),
        ("backup status k.t", "backup status"),
    ] {
        assert_eq!(parsed(line).0, names, "{line}");
    }
}

#[test]
fn a_restore_tells_names_from_locations_and_times_from_ids_and_tags() {
    let newest = || State::Saved(None, None);
    for (line, names, location, state) in [
        ("k.t", "k.t", None, State::Last),
        ("k,other.t", "k other.t", None, State::Last),
        ("--only saved", "", None, State::Last),
        ("saved --from /b", "saved", Some("/b"), State::Last),
        ("k --at latest", "k", None, State::Saved(None, Some(LATEST))),
        (
            "k --at @1803909840",
            "k",
            None,
            State::Saved(None, Some(TIME)),
        ),
        ("k --at ID", "k", None, State::Saved(Some(ID), None)),
        ("/b", "", Some("/b"), newest()),
        ("saved", "", Some("saved"), newest()),
        ("missing --only k", "", Some("missing"), newest()),
        ("/b --at ID", "", Some("/b"), State::Saved(None, Some(TIME))),
        ("--undo k", "k", None, State::Undo),
        (
            "--snapshot monday",
            "",
            None,
            State::Snapshot("monday", None),
        ),
    ] {
        let (_, given) = parsed(&format!("restore {}", line.replace("ID", ID)));
        let request = Request::read(&given, holds_backups).unwrap();
        assert_eq!(request.names.join(" "), names, "{line}");
        assert_eq!(
            (request.location, request.state),
            (location, state),
            "{line}"
        );
    }
    let (_, given) = parsed("restore k --at monday");
    let state = Request::read(&given, holds_backups).unwrap().state;
    assert!(matches!(state, State::Snapshot("monday", Some(_))));
}

#[test]
fn a_restore_refuses_what_it_cannot_tell() {
    for (line, why) in [
        ("/a --from /b", "must be KEYSPACE"),
        ("k --only k --from /b", "either"),
        ("--from /b --at monday", "without --from"),
        ("/b --at monday", "takes a date"),
        ("k --at 3/1/2027", "takes a date"),
    ] {
        let (_, given) = parsed(&format!("restore {line}"));
        let error = Request::read(&given, holds_backups).unwrap_err();
        assert!(error.contains(why), "{line}: {error}");
    }
}

#[test]
fn set_archives_by_default_and_changes_only_the_named_settings() {
    let set = |line: &str, before: Option<&BackupSchedule>| {
        set_command::changed(&parsed(&format!("backup set {line}")).1, before)
    };
    let first = set("/b --keep 30d", None).unwrap().unwrap();
    assert!(first.archive_writes);
    assert_eq!(first.keep_for.as_deref(), Some("30d"));
    let before = BackupSchedule {
        location: "s3://b".to_owned(),
        region: Some("east".to_owned()),
        interval_seconds: 60,
        keep_for_seconds: Some(600),
        ..BackupSchedule::default()
    };
    let expected = BackupSettings {
        location: "s3://b".to_owned(),
        region: Some("east".to_owned()),
        interval: Some("60".to_owned()),
        keep: Some(3),
        verify_interval: Some("0".to_owned()),
        ..BackupSettings::default()
    };
    assert_eq!(set("--keep 3", Some(&before)), Ok(Some(expected)));
    let moved = set("/b", Some(&before)).unwrap().unwrap();
    assert_eq!(
        (moved.region, moved.keep_for.as_deref()),
        (None, Some("600"))
    );
    assert_eq!(set("--off", Some(&before)), Ok(None));
    for (line, why) in [
        ("--keep 3", "name a location"),
        ("/b --keep forever", "--keep takes"),
        ("/b --keep 30days", "--keep takes"),
        ("/b --keep 4w", "--keep takes"),
        ("/b --off", "takes no location"),
    ] {
        assert!(set(line, None).unwrap_err().contains(why), "{line}");
    }
}
