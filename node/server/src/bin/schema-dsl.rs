//! The `schema-dsl` command; see [`schema_dsl::cli`].

fn main() -> std::process::ExitCode {
    schema_dsl::cli::main()
}
