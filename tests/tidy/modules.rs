//! Rules for how the files of a crate hang together: one form of modules, one order of imports.

use crate::tree::{File, Tree};

/// The parts of a crate's import list, in their order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    /// `std`, `core` and `alloc`.
    Standard,
    /// Every other crate, ours and others'.
    Crates,
    /// This crate: `crate`, `super`, `self`, and modules that the file declares.
    Here,
}

/// Modules that are a `mod.rs`.
pub(crate) fn old_module_form(tree: &Tree) -> Vec<String> {
    tree.rust()
        .filter_map(|file| Some((file, file.path.strip_suffix("/mod.rs")?)))
        .map(|(file, folder)| format!("{}: move it to {folder}.rs", file.path))
        .collect()
}

/// Imports in another order than the rest of the code.
pub(crate) fn unordered_imports(tree: &Tree) -> Vec<String> {
    tree.rust()
        .filter(|file| !file.path.contains("/testdata/"))
        .filter_map(|file| {
            let line = first_unordered(file)?;
            Some(format!(
                "{}:{line}: import in three groups with an empty line between them: std; other crates; `crate`, `super` and modules of this file",
                file.path
            ))
        })
        .collect()
}

/// The first line whose import stands in the wrong group.
fn first_unordered(file: &File) -> Option<usize> {
    let children: Vec<&str> = file.text.lines().filter_map(declared_module).collect();
    let mut before: Option<Group> = None;
    let mut gap = false;
    let mut in_import = false;
    for (index, line) in file.text.lines().enumerate() {
        let text = line.trim();
        if let Some(path) = text.strip_prefix("use ").filter(|_| !in_import) {
            let group = group_of(path, &children);
            let fits =
                before.is_none_or(|before| if gap { before < group } else { before == group });
            if !fits {
                return Some(index + 1);
            }
            before = Some(group);
            gap = false;
            in_import = true;
        } else if text.is_empty() {
            gap = true;
        } else if !in_import && !text.starts_with("#[") && !text.starts_with("//") {
            before = None;
        }
        in_import &= !text.ends_with(';');
    }
    None
}

/// The name of a module that lives in a file of its own.
fn declared_module(line: &str) -> Option<&str> {
    let (visibility, name) = line.strip_suffix(';')?.split_once("mod ")?;
    (visibility.is_empty() || visibility.starts_with("pub")).then_some(name)
}

fn group_of(path: &str, children: &[&str]) -> Group {
    let first = path
        .split(|c: char| !c.is_alphanumeric() && c != '_')
        .next()
        .unwrap_or_default();
    match first {
        "std" | "core" | "alloc" => Group::Standard,
        "crate" | "super" | "self" => Group::Here,
        name if children.contains(&name) => Group::Here,
        _ => Group::Crates,
    }
}
