//! Data that a release stored under another reading of the same configuration.

use std::path::Path;

use rstest::rstest;

use super::{config, started};
use crate::Config;

/// Starts with an options file where these directories are in use.
fn beside_data(file: &str, directories: &[&str]) -> Result<Config, String> {
    let formats: Vec<String> = directories
        .iter()
        .map(|directory| format!("{directory}/FORMAT"))
        .collect();
    let format = b"messina data 3\nidentity 1\nengine lsm\n".as_slice();
    let mut files: Vec<(&str, &[u8])> = formats.iter().map(|path| (&**path, format)).collect();
    files.push(("m.yaml", file.as_bytes()));
    started(&files, &[], &["--config", "m.yaml"])
}

const DEFAULT: &[&str] = &["./messina-data/data", "./messina-data/commitlog"];

#[rstest]
#[case::a_number("rack: 01", &[], "rack", "1", Some("write rack: \"1\""))]
#[case::a_boolean("dc: no", &[], "dc", "false", Some("write dc: \"false\""))]
#[case::quoted_since("rack: '01'", &[], "rack", "1", Some("write rack: \"1\""))]
#[case::cr("# a\rcluster_name: shop\r", &[], "cluster_name", "Messina", Some("write cluster_name: \"Messina\""))]
#[case::cr_bits("#\rmurmur3_partitioner_ignore_msb_bits: 0", &[], "murmur3_partitioner_ignore_msb_bits", "12", Some("keeping \"12\""))]
#[case::image("", &[("CASSANDRA_DC", "east")], "dc", "datacenter1", Some("write CASSANDRA_DC=datacenter1"))]
#[case::image_over_file("dc: west", &[("CASSANDRA_DC", "east")], "dc", "west", Some("write CASSANDRA_DC=west"))]
#[case::snitch("", &[("CASSANDRA_ENDPOINT_SNITCH", "GossipingPropertyFileSnitch")], "dc", "datacenter1", Some("write CASSANDRA_DC=datacenter1"))]
#[case::the_same("rack: 01", &[], "rack", "01", None)]
#[case::another_name("rack: 02", &[], "rack", "1", None)]
#[case::no_default("rack: r2", &[], "rack", "rack1", None)]
#[case::cr_was_read("cluster_name: shop\r", &[], "cluster_name", "Messina", None)]
#[case::another_variable("", &[("CASSANDRA_DC", "east")], "dc", "west", None)]
#[case::ours_was_read("", &[("CASSANDRA_DC", "east"), ("MESSINA_DC", "east")], "dc", "datacenter1", None)]
fn a_stored_name_is_kept_if_a_release_made_it(
    #[case] file: &str,
    #[case] environment: &[(&str, &str)],
    #[case] option: &str,
    #[case] stored: &str,
    #[case] expected: Option<&str>,
) {
    let given = config(file, environment, &[]);
    let mut kept = given.clone();
    let warning = kept.keep_stored(option, stored);
    if let Some(expected) = expected {
        assert!(warning.as_ref().unwrap().contains(expected), "{warning:?}");
        assert_eq!(kept.value(option).unwrap(), stored);
        assert_eq!(kept.changes_to(&given), []);
    } else {
        assert_eq!((warning, kept.options), (None, given.options));
    }
}

#[rstest]
#[case::new("workdir: 01", &[], ["01/data", "01/commitlog"], "")]
#[case::ours("workdir: 01", &["01/data", "01/commitlog"], ["01/data", "01/commitlog"], "")]
#[case::retyped("workdir: 01", &["1/data", "1/commitlog"], ["1/data", "1/commitlog"], "using the existing data")]
#[case::both("workdir: 01", &["1/data", "01/data"], ["01/data", "01/commitlog"], "also contains data")]
#[case::cr("#\rworkdir: /w\r", DEFAULT, ["./messina-data/data", "./messina-data/commitlog"], "using the existing data")]
#[case::cr_logs("#\rcommitlog_directory: /l\r", DEFAULT, ["./messina-data/data", "./messina-data/commitlog"], "using the existing data")]
#[case::comma("data_file_directories: a,b", &["a,b"], ["a,b", "./messina-data/commitlog"], "write data_file_directories: [\"a,b\"]")]
#[case::listed_comma("data_file_directories: ['a,b']", &["a,b"], ["a,b", "./messina-data/commitlog"], "")]
#[case::new_listed_comma("data_file_directories:\n- a,b", &[], ["a,b", "./messina-data/commitlog"], "one directory with a comma")]
#[case::quotes("workdir: “w”", &["“w”/data"], ["“w”/data", "“w”/commitlog"], "typographic quote")]
fn data_is_found_where_a_release_left_it(
    #[case] file: &str,
    #[case] in_use: &[&str],
    #[case] expected: [&str; 2],
    #[case] warning: &str,
) {
    let config = beside_data(file, in_use).unwrap();
    assert_eq!(
        [config.data_directory(), config.commitlog_directory()],
        expected.map(Path::new)
    );
    let warnings = config.warnings.concat();
    assert!(
        warnings.contains(warning) && warnings.is_empty() == warning.is_empty(),
        "{warnings}"
    );
}

#[test]
fn two_directories_in_a_scalar_are_refused() {
    let error = beside_data("data_file_directories: a,b", &["a"]).unwrap_err();
    assert!(
        error.contains("one directory is supported, not 2"),
        "{error}"
    );
}

#[rstest]
#[case("messina data 1\n", "lsm")]
#[case("messina data 2\nidentity 1\nengine fjall\n", "lsm")]
#[case("messina data 4\nidentity 1\nengine other\n", "other")]
#[case("messina data 3\nidentity 1\nengine memory\n", "lsm")]
fn the_engine_of_existing_data_is_the_default(#[case] format: &str, #[case] engine: &str) {
    let files = [("./messina-data/data/FORMAT", format.as_bytes())];
    let config = started(&files, &[], &[]).unwrap();
    assert_eq!(config.options.backend, engine);
    assert_eq!(config.warnings, [""; 0]);
}

#[test]
fn no_flipped_bit_of_the_format_file_changes_the_default_engine() {
    let intact = b"messina data 3\nidentity 1\nengine other\n".as_slice();
    for bit in 0..8 * intact.len() {
        let mut flipped = intact.to_vec();
        flipped[bit / 8] ^= 1 << (bit % 8);
        let files = [
            ("./messina-data/data/FORMAT", flipped.as_slice()),
            ("./messina-data/commitlog/FORMAT", intact),
        ];
        let config = started(&files, &[], &[]).unwrap();
        assert_eq!(config.options.backend, "other", "bit {bit}");
    }
}

#[test]
fn the_files_of_fjall_outweigh_a_version_that_has_become_2() {
    let format = b"messina data 2\nidentity 1\nengine fjall\n".as_slice();
    let files = [
        ("./messina-data/data/FORMAT", format),
        (
            "./messina-data/data/engine/database/version",
            b"".as_slice(),
        ),
    ];
    // The program of these tests lacks that engine.
    let error = started(&files, &[], &[]).err().unwrap();
    assert!(error.contains("fjall"), "{error}");
}

#[test]
fn engine_and_superuser_of_a_release_stay() {
    let file = "#\rbackend: other\r";
    assert_eq!(beside_data(file, &[]).unwrap().options.backend, "other");
    assert_eq!(beside_data(file, DEFAULT).unwrap().options.backend, "lsm");
    let warnings = |in_use| {
        beside_data("auth_superuser_name: 0012", in_use)
            .unwrap()
            .warnings
            .concat()
    };
    assert_eq!(warnings(&[]), "");
    assert!(warnings(DEFAULT).contains("read as \"12\""));
}

#[test]
fn a_value_of_the_image_that_cannot_be_honoured_stops_only_a_new_node() {
    let snitch = [("CASSANDRA_ENDPOINT_SNITCH", "Ec2Snitch")];
    assert!(started(&[], &snitch, &[]).is_err());
    let data: [(&str, &[u8]); 1] = [("./messina-data/data/FORMAT", b"messina data 3\n")];
    let warnings = started(&data, &snitch, &[]).unwrap().warnings.concat();
    assert!(warnings.contains("Ec2Snitch"), "{warnings}");
}
