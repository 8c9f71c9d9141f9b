//! The inherent `impl` blocks of a file: which methods they define, and which they call.
//!
//! A method call needs no import, so the paths that a file names do not show it. Blocks are found by rustfmt's
//! indentation.

use std::collections::BTreeSet;

use crate::tokens::{code_lines, is_name, tokens};
use crate::tree::File;

/// A type's name and a method's.
pub(crate) type Method = (String, String);

/// What one file does with methods.
#[derive(Default)]
pub(crate) struct Methods {
    /// Types that have an inherent `impl` block here.
    pub(crate) types: BTreeSet<String>,
    /// The methods of those blocks.
    pub(crate) defined: BTreeSet<Method>,
    /// Uses of `self.name(`, `Self::name`, `Type::name`, and of `some_type.name(` for `SomeType`.
    pub(crate) called: BTreeSet<Method>,
}

impl Methods {
    pub(crate) fn of(file: &File) -> Self {
        let mut methods = Self::default();
        let lines = code_lines(file);
        for item in lines.split_inclusive(|line| *line == "}") {
            let start = item.iter().position(|line| line.starts_with("impl"));
            let (before, block) = item.split_at(start.unwrap_or(item.len()));
            methods.read(&tokens(&before.join("\n")), None);
            let block = block.join("\n");
            let block = tokens(&block);
            methods.read(&block, implemented(&block));
        }
        methods
    }

    fn read(&mut self, code: &[&str], inside: Option<Block<'_>>) {
        let own = inside.map(|block| block.name);
        let inherent = inside.filter(|block| !block.is_trait);
        self.types
            .extend(inherent.map(|block| block.name.to_owned()));
        for window in code.windows(4) {
            let (set, owner, name) = match *window {
                [_, "fn", name, _] => (&mut self.defined, inherent.map(|b| b.name.into()), name),
                ["self", ".", name, "(" | "::"] | ["Self", "::", name, _] => {
                    (&mut self.called, own.map(str::to_owned), name)
                }
                [owner, "::", name, _] => (&mut self.called, Some(owner.to_owned()), name),
                [value, ".", name, "(" | "::"] => (&mut self.called, Some(camel_case(value)), name),
                _ => continue,
            };
            set.extend(owner.map(|owner| (owner, name.to_owned())));
        }
    }
}

/// The head of an `impl` block.
#[derive(Clone, Copy)]
struct Block<'a> {
    name: &'a str,
    is_trait: bool,
}

/// Reads `impl<T> [Trait for] path::Type<T> [where ..] {`.
fn implemented<'a>(block: &[&'a str]) -> Option<Block<'a>> {
    let (mut name, mut is_trait, mut depth) = (None, false, 0_usize);
    for pair in block.windows(2) {
        match (pair[0], pair[1]) {
            (_, "{" | "where") => break,
            (_, "<") => depth += 1,
            ("-", ">") => {}
            (_, ">") => depth -= 1,
            (_, "for") if depth == 0 => is_trait = true,
            (_, word) if depth == 0 && is_name(word) => name = Some(word),
            _ => {}
        }
    }
    name.map(|name| Block { name, is_trait })
}

fn camel_case(name: &str) -> String {
    let capitalized = name.split('_').flat_map(|part| {
        let mut letters = part.chars();
        let first = letters.next().map(|first| first.to_ascii_uppercase());
        first.into_iter().chain(letters)
    });
    capitalized.collect()
}
