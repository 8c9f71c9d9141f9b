//! The list of exempt cycles, which may only shrink. `cycles` checks that each entry is exactly a cycle.

use std::io::{Write as _, stderr};

use crate::tree::{Tree, git, is_clone};

pub(crate) const LIST: &str = "tests/tidy/exempt_cycles.txt";

/// The folder of a crate, and the names of its modules with spaces between them.
type Entry<'a> = (&'a str, &'a str);

/// The entries in the work tree.
pub(crate) fn current(tree: &Tree) -> Vec<Entry<'_>> {
    let list = tree.files.iter().find(|file| file.path == LIST).unwrap();
    assert!(
        lines(&list.text).all(|line| line.contains(": ")),
        "{LIST}: write each entry as `FOLDER: MODULE MODULE`"
    );
    entries(&list.text)
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn entries(text: &str) -> Vec<Entry<'_>> {
    Vec::from_iter(lines(text).filter_map(|line| line.split_once(": ")))
}

/// Entries that are new or have grown. Every version counts, so that committing an entry does not make it pass.
pub(crate) fn added_exemptions(tree: &Tree) -> Vec<String> {
    let versions = committed_versions();
    let findings = current(tree).into_iter().filter_map(|entry| {
        let (commit, _) = versions.iter().find(|(_, text)| !exempts(tree, text, entry))?;
        let (folder, names) = entry;
        Some(format!(
            "{LIST}: commit {commit} does not exempt {names:?} in {folder}; the list only shrinks, so break the cycle instead"
        ))
    });
    findings.collect()
}

/// Whether an earlier version of the list has an entry with all modules of this one.
fn exempts(tree: &Tree, earlier: &str, (folder, names): Entry<'_>) -> bool {
    // A crate that has moved takes its entries along.
    let has_moved = |old_folder: &str| {
        let prefix = format!("{old_folder}/");
        !tree.files.iter().any(|file| file.path.starts_with(&prefix))
    };
    entries(earlier).into_iter().any(|(old_folder, old_names)| {
        let was_listed = |name: &str| old_names.split(' ').any(|old| old == name);
        names.split(' ').all(was_listed) && (old_folder == folder || has_moved(old_folder))
    })
}

/// Each commit that has changed the list, with its text.
fn committed_versions() -> Vec<(String, String)> {
    let mut versions = Vec::new();
    // A repository that was made from an archive may have no commit yet.
    if is_clone() && !git(&["rev-list", "-1", "--ignore-missing", "HEAD"]).is_empty() {
        let commits = git(&[
            "rev-list",
            "--full-history",
            "--abbrev-commit",
            "HEAD",
            "--",
            LIST,
        ]);
        for commit in commits.lines() {
            // A commit that deletes the file has no version of it.
            if !git(&["ls-tree", commit, LIST]).is_empty() {
                let text = git(&["cat-file", "blob", &format!("{commit}:{LIST}")]);
                versions.push((commit.to_owned(), text));
            }
        }
    }
    if versions.is_empty() || git(&["rev-parse", "--is-shallow-repository"]).trim() == "true" {
        // The test harness would hide what `eprintln!` prints in a test that passes.
        let note = format!(
            "note: the git history of {LIST} is missing or shallow, so an added entry may go unnoticed\n"
        );
        stderr().write_all(note.as_bytes()).unwrap();
    }
    versions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::File;

    #[test]
    fn an_entry_may_shrink_or_move_but_not_grow() {
        let files = ["x/src/lib.rs", "y/src/lib.rs"].map(|path| File {
            path: path.to_owned(),
            text: String::new(),
        });
        let tree = Tree {
            files: files.into(),
        };
        let earlier = "# A comment.\nx/src: a b c\nx/src: d e\nmoved/src: f g\n";
        for entry in [("x/src", "a b c"), ("x/src", "a c"), ("y/src", "f g")] {
            assert!(exempts(&tree, earlier, entry), "{entry:?}");
        }
        let (grown, joined) = (("x/src", "d e h"), ("x/src", "c d"));
        for entry in [grown, joined, ("x/src", "h i"), ("y/src", "a b")] {
            assert!(!exempts(&tree, earlier, entry), "{entry:?}");
        }
    }
}
