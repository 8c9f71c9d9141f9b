//! The files of a release match its `SHA256SUMS`. The package of each release runs this test.

use std::fs;
use std::path::Path;

use sha2::{Digest as _, Sha256};

#[test]
fn the_files_of_the_release_are_unedited() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let sums = fs::read_to_string(package.join("SHA256SUMS")).unwrap();
    let mut listed = Vec::new();
    for line in sums.lines() {
        let (expected, name) = line.split_once("  ").unwrap();
        let path = package.join(name);
        let bytes = fs::read(&path).unwrap_or_else(|error| panic!("{name}: {error}; restore it"));
        let digest = Sha256::digest(bytes);
        let found: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        assert!(
            found == expected,
            "{name} was edited, but it stands for a release; restore it, and fix the change that \
             broke it"
        );
        listed.push(path);
    }
    for entry in fs::read_dir(package.join("src")).unwrap() {
        let path = entry.unwrap().path();
        assert!(
            listed.contains(&path),
            "{} is not in SHA256SUMS; new code belongs to the package of a later release",
            path.display()
        );
    }
}
