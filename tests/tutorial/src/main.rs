//! A node that knows one storage engine more.

mod engine;

#[global_allocator]
static ALLOCATOR: messina::Allocator = messina::Allocator;

fn main() -> std::process::ExitCode {
    let mut engines = messina::engines();
    engines.push(Box::new(engine::NotebookFactory));
    messina::main(&engines)
}
