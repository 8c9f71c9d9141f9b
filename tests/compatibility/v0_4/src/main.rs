//! A node with the engine that was written against release 0.4.

#![allow(warnings, deprecated, clippy::all)]

fn main() -> std::process::ExitCode {
    let mut engines = messina::engines();
    engines.push(Box::new(compatibility_v0_4::engine::NotebookFactory));
    messina::main(&engines)
}
