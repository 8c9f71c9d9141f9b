//! Runs scripts, and the commands in them.

use std::io::{Cursor, Read};
use std::path::Path;

use cql_client::{Options, escape_controls, level_name};
use rustyline::error::ReadlineError;
use scylla::statement::{Consistency, SerialConsistency};

use crate::commands::{self, Command};
use crate::connection::Connection;
use crate::failure::Failure;
use crate::output::Output;
use crate::report::Report;
use crate::scan::code;
use crate::script::Script;
use crate::statement::{self, Settings};
use crate::{help, terminal};

/// Of `SOURCE` within `SOURCE`.
const DEPTH_MAX: usize = 16;

pub(crate) struct Shell {
    pub(crate) connection: Connection,
    pub(crate) output: Output,
    pub(crate) settings: Settings,
    pub(crate) continues_on_error: bool,
    pub(crate) has_exited: bool,
    depth: usize,
}

fn on_off(is_on: bool) -> &'static str {
    if is_on { "ON" } else { "OFF" }
}

/// Changes a setting if there is a new value, and gives the current one.
fn set<T: Copy>(setting: &mut T, value: Option<T>) -> T {
    *setting = value.unwrap_or(*setting);
    *setting
}

/// The rows of `COPY FROM STDIN` at the prompt. Were `COPY` to read them itself, it would go on taking keys after Ctrl-C.
fn typed_rows() -> Result<String, Failure> {
    terminal::note("Enter rows, and end with \\. on a line of its own.");
    let broken = |error| Failure::statement(format!("cannot read the rows: {error}"));
    let mut editor = rustyline::DefaultEditor::new().map_err(broken)?;
    let mut rows = String::new();
    loop {
        // A paste arrives as one entry.
        let entry = match editor.readline("[copy] ") {
            Err(ReadlineError::Eof) => return Ok(rows),
            Err(ReadlineError::Interrupted) => return Err(Failure::Interrupted),
            entry => entry.map_err(broken)?,
        };
        for line in entry.split('\n') {
            if line.trim_ascii_end() == "\\." {
                return Ok(rows);
            }
            rows.extend([line, "\n"]);
        }
    }
}

impl Shell {
    pub(crate) fn new(connection: Connection, output: Output) -> Self {
        Self {
            connection,
            output,
            settings: Settings {
                consistency: Consistency::One,
                serial: SerialConsistency::Serial,
                paging: None,
                is_tracing: false,
                shows_elapsed: false,
                is_interactive: false,
            },
            continues_on_error: false,
            has_exited: false,
            depth: 0,
        }
    }

    /// Reports the statements that fail.
    pub(crate) fn run_script(&mut self, mut script: Script) -> Result<(), Failure> {
        let mut outcome = Ok(());
        while !self.has_exited
            && let Some((statement, problem)) = script.next()?
        {
            let result = match problem {
                Some(problem) => Err(Failure::statement(problem)),
                None => self.run(&statement.text, &mut script),
            };
            self.output.flush()?;
            let error = match result {
                Ok(()) => continue,
                Err(Failure::Statement { message, place }) => Some((message, place)),
                Err(Failure::Setup(message)) => Some((message, None)),
                Err(Failure::Reported) => None,
                Err(failure @ (Failure::Interrupted | Failure::Output(_))) => return Err(failure),
            };
            if let Some((message, place)) = error {
                let report = Report {
                    message: &message,
                    place,
                    statement: &statement,
                    file: script.name.as_deref(),
                };
                let columns = terminal::columns(std::io::stderr()).unwrap_or(160);
                terminal::note(&report.render(columns, self.output.error_colors));
            }
            outcome = Err(Failure::Reported);
            if !self.continues_on_error {
                break;
            }
        }
        outcome
    }

    fn run(&mut self, text: &str, script: &mut Script) -> Result<(), Failure> {
        let Some(command) = commands::parse(text) else {
            return statement::run(text, &self.settings, &mut self.connection, &mut self.output);
        };
        let (settings, output) = (&mut self.settings, &mut self.output);
        let status = match command? {
            Command::Consistency(level) => {
                format!(
                    "Consistency level is {}.",
                    level_name(set(&mut settings.consistency, level))
                )
            }
            Command::SerialConsistency(level) => match set(&mut settings.serial, level) {
                SerialConsistency::Serial => "Serial consistency level is SERIAL.".to_owned(),
                SerialConsistency::LocalSerial => {
                    "Serial consistency level is LOCAL_SERIAL.".to_owned()
                }
            },
            Command::Paging(rows) => match set(&mut settings.paging, rows) {
                Some(rows) => format!("PAGING is ON, with {rows} rows per page."),
                None => "PAGING is OFF.".to_owned(),
            },
            Command::Tracing(is_on) => format!(
                "TRACING is {}.",
                on_off(set(&mut settings.is_tracing, is_on))
            ),
            Command::Elapsed(is_on) => format!(
                "ELAPSED is {}.",
                on_off(set(&mut settings.shows_elapsed, is_on))
            ),
            Command::Expand(expand) => {
                format!("EXPAND is {}.", set(&mut output.expand, expand).name())
            }
            Command::Format(format) => {
                format!("FORMAT is {}.", set(&mut output.format, format).name())
            }
            Command::Capture(change) => {
                if let Some(path) = change {
                    output.capture(path)?;
                }
                match output.captured() {
                    Some(path) => format!("Results go to {}.", path.display()),
                    None => "CAPTURE is OFF.".to_owned(),
                }
            }
            Command::Help(None) => help::overview(),
            Command::Help(Some(name)) => help::topic(&name).ok_or_else(|| {
                Failure::statement(format!(
                    "there is no help on {name}; HELP lists the commands"
                ))
            })?,
            Command::ShowHost => self.host()?,
            Command::ShowVersion => {
                let (_, server, cql) = self.connection.about()?;
                let own = env!("CARGO_PKG_VERSION");
                format!(
                    "[messina cql {own} | release version {server} | CQL {cql} | native protocol v4]"
                )
            }
            Command::ShowSession(id) => {
                return statement::show_trace(id, &mut self.connection, output);
            }
            Command::Clear => return Ok(output.clear()?),
            Command::Copy => return self.copy(text, script),
            Command::Login(role, password) => return self.login(role, password),
            Command::Source(path) => return self.source(&path),
            Command::Exit => {
                self.has_exited = true;
                return Ok(());
            }
        };
        Ok(self.output.status(&status)?)
    }

    pub(crate) fn host(&mut self) -> Result<String, Failure> {
        let (cluster, ..) = self.connection.about()?;
        Ok(format!(
            "Connected to {} at {}.",
            escape_controls(&cluster),
            self.connection.options.address()
        ))
    }

    fn source(&mut self, path: &Path) -> Result<(), Failure> {
        if self.depth == DEPTH_MAX {
            return Err(Failure::statement(format!(
                "SOURCE is nested {DEPTH_MAX} deep; a script may be running itself"
            )));
        }
        let script = Script::open(path)?;
        self.depth += 1;
        let outcome = self.run_script(script);
        self.depth -= 1;
        outcome
    }

    fn login(&mut self, role: String, password: Option<String>) -> Result<(), Failure> {
        let prompt =
            || rpassword::prompt_password(format!("Password for {}: ", escape_controls(&role)));
        let password = password.map_or_else(prompt, Ok);
        let password = password.map_err(|_| {
            Failure::statement(
                "no password could be read from a terminal; write LOGIN role 'password'",
            )
        })?;
        self.connection.reconnect(Options {
            login: Some((role, password)),
            ..self.connection.options.clone()
        })
    }

    fn copy(&mut self, text: &str, script: &mut Script) -> Result<(), Failure> {
        let mut words = code(text).zip(code(text).skip(1));
        // Also the rows of a mistyped COPY must not be run as statements.
        let rows = if script.name.is_some()
            && words.any(|(from, stdin)| from.is("FROM") && stdin.is("STDIN"))
        {
            Some(script.rows()?)
        } else if self.settings.is_interactive && cql_transfer::reads_stdin(text) {
            Some(typed_rows()?)
        } else {
            None
        };
        let input = rows.map(|rows| -> Box<dyn Read + Send> { Box::new(Cursor::new(rows)) });
        let keyspace = self.connection.keyspace();
        let Connection {
            environment,
            options,
            waiter,
            ..
        } = &mut self.connection;
        // A session of its own, which knows the schema and sends each row to a replica.
        let session = waiter.wait(cql_client::connect(*environment, options))??;
        let copy = cql_transfer::copy(
            *environment,
            &session,
            keyspace.as_deref(),
            self.settings.consistency,
            text,
            input,
        );
        let summary = waiter
            .wait(copy)?
            .map_err(|error| Failure::statement(error.to_string()))?;
        terminal::note(&summary.to_string());
        Ok(())
    }
}
