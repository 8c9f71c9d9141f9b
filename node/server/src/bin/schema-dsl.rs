//! The `schema-dsl` command; see [`schema_dsl::cli`].

fn main() -> std::process::ExitCode {
    let arguments = std::env::args_os().skip(1);
    schema_dsl::cli::main_with_version("schema-dsl", env!("BUILD_LONG_VERSION"), None, arguments)
}
