//! Runs scripts, and the commands in them.

use std::ops::Range;
use std::path::Path;

use cql_client::{Options, escape_controls, level_name};
use scylla::statement::{Consistency, SerialConsistency};

use crate::commands::{self, Command, Paging};
use crate::config::variable;
use crate::connection::Connection;
use crate::copy_options::CopyOptions;
use crate::dialect::CQLSH_VERSION;
use crate::extension::{self, Extension, Reply};
use crate::failure::Failure;
use crate::output::Output;
use crate::report::Report;
use crate::script::Script;
use crate::split::Statement;
use crate::statement::{self, PAGE_ROWS, Settings};
use crate::status::{self, on_off, serial_name};
use crate::{help, terminal, trace};

/// `SOURCE` commands can be nested to this depth.
const DEPTH_MAX: usize = 16;
/// What `HISTORY` shows by default.
const HISTORY_SHOWN: usize = 50;

pub(crate) struct Shell {
    pub(crate) connection: Connection,
    pub(crate) output: Output,
    pub(crate) settings: Settings,
    pub(crate) continues_on_error: bool,
    pub(crate) copy_options: CopyOptions,
    /// Whether a prompt precedes each statement of a pipe, for `--tty`.
    pub(crate) prompts: bool,
    /// The entries at the prompt, oldest first.
    pub(crate) history: Vec<String>,
    pub(crate) has_exited: bool,
    extension: Option<Extension>,
    depth: usize,
}

/// Changes a setting if there is a new value, and gives the current one.
fn set<T: Copy>(setting: &mut T, value: Option<T>) -> T {
    *setting = value.unwrap_or(*setting);
    *setting
}

impl Shell {
    pub(crate) fn new(connection: Connection, output: Output) -> Self {
        Self {
            connection,
            settings: Settings {
                consistency: Consistency::One,
                serial: SerialConsistency::Serial,
                paging: if output.is_cqlsh() {
                    Paging::Screen
                } else {
                    Paging::Off
                },
                is_tracing: false,
                trace_wait: trace::WAIT,
                shows_elapsed: false,
                is_interactive: false,
            },
            continues_on_error: output.is_cqlsh(),
            output,
            copy_options: CopyOptions::default(),
            prompts: false,
            history: Vec::new(),
            has_exited: false,
            extension: None,
            depth: 0,
        }
    }

    pub(crate) fn extend_with(&mut self, extension: Extension) {
        extension::register(&extension);
        self.connection.other_hosts.clone_from(&extension.hosts);
        self.connection.rest_port = Some(extension.rest_port);
        self.extension = Some(extension);
    }

    /// Reports the statements that fail.
    pub(crate) fn run_script(&mut self, mut script: Script) -> Result<(), Failure> {
        let mut outcome = Ok(());
        while !self.has_exited {
            if self.prompts && self.depth == 0 {
                let (above, prompt) = self.prompt();
                self.output.prompt(&(above + &prompt))?;
            }
            let Some((statement, problem)) = script.next(self.output.is_cqlsh())? else {
                break;
            };
            let result = match problem {
                Some(problem) => Err(Failure::statement(problem)),
                None => match self.start_added(&statement.text) {
                    Some(reply) => self.finish_added(reply),
                    None => self.run(&statement.text, &mut script),
                },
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
                self.report(&message, place, &statement, script.name.as_deref());
            }
            outcome = Err(Failure::Reported);
            if !self.continues_on_error {
                break;
            }
        }
        outcome
    }

    fn report(
        &self,
        message: &str,
        place: Option<Range<usize>>,
        statement: &Statement,
        file: Option<&str>,
    ) {
        let report = Report {
            message,
            place,
            statement,
            file,
        };
        let is_typed = self.depth == 0 && (self.settings.is_interactive || self.prompts);
        if self.output.is_cqlsh() {
            return terminal::note(&report.render_as_cqlsh(is_typed));
        }
        terminal::note(&report.render(
            terminal::columns(std::io::stderr()),
            self.output.error_colors,
        ));
        let code = message
            .rsplit_once("[errors#")
            .and_then(|(_, rest)| rest.split_once(']'));
        // A syntax error says all that there is to say.
        if let Some((code, _)) =
            code.filter(|(code, _)| self.settings.is_interactive && *code != "syntax")
        {
            let hint = format!("HELP errors#{} says more.", escape_controls(code));
            terminal::note(&self.output.error_colors.paint(terminal::style::DIM, &hint));
        }
    }

    /// The line of `CQLSH_PROMPT`, if there is one, and the prompt below it.
    pub(crate) fn prompt(&self) -> (String, String) {
        let above = variable("CQLSH_PROMPT").map(|line| line + "\n");
        let role = self
            .connection
            .options
            .login
            .as_ref()
            .map(|(role, _)| format!("{role}@"));
        let name = if self.output.is_cqlsh() {
            "cqlsh"
        } else {
            "cql"
        };
        let keyspace = self
            .connection
            .keyspace()
            .map(|keyspace| format!(":{keyspace}"));
        let prompt = format!(
            "{}{name}{}> ",
            role.unwrap_or_default(),
            keyspace.unwrap_or_default()
        );
        (
            above.unwrap_or_default(),
            escape_controls(&prompt).into_owned(),
        )
    }

    /// `None` unless the text is a command of the shell's caller.
    fn start_added(&self, text: &str) -> Option<Reply> {
        let extension = self.extension.as_ref()?;
        Some((extension.run)(extension::words(text)?))
    }

    fn finish_added(&mut self, reply: Reply) -> Result<(), Failure> {
        let status = self.connection.waiter.wait(reply)?;
        self.output.status(&status.map_err(Failure::statement)?)?;
        // The command may have ended the shell's node, which the driver would notice only by losing a statement.
        match self.connection.reopen() {
            // If all nodes are down, the next statement says so.
            Err(Failure::Setup(_)) => Ok(()),
            outcome => outcome,
        }
    }

    fn run(&mut self, text: &str, script: &mut Script) -> Result<(), Failure> {
        let Some(command) = commands::parse(text) else {
            return statement::run(text, &self.settings, &mut self.connection, &mut self.output);
        };
        let (settings, output) = (&mut self.settings, &mut self.output);
        let command = command?;
        let of_cqlsh = status::of_cqlsh(&command, settings, output).filter(|_| output.is_cqlsh());
        let status = match command {
            Command::Consistency(level) => {
                format!(
                    "Consistency level is {}.",
                    level_name(set(&mut settings.consistency, level))
                )
            }
            Command::SerialConsistency(level) => {
                format!(
                    "Serial consistency level is {}.",
                    serial_name(set(&mut settings.serial, level))
                )
            }
            Command::Paging(paging) => match set(&mut settings.paging, paging) {
                Paging::Screen if settings.is_interactive => {
                    "PAGING is ON, with a screen per page.".to_owned()
                }
                Paging::Screen => format!("PAGING is ON, with {PAGE_ROWS} rows per page."),
                Paging::Rows(rows) => format!("PAGING is ON, with {rows} rows per page."),
                Paging::Off => "PAGING is OFF.".to_owned(),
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
            Command::Help(Some(name)) => {
                let unknown = || {
                    Failure::statement(format!(
                        "there is no help on {name}; HELP lists the commands"
                    ))
                };
                terminal::filled(
                    &help::topic(&name).ok_or_else(unknown)?,
                    0,
                    std::io::stdout(),
                )
            }
            Command::History(entries) => {
                let skipped = self
                    .history
                    .len()
                    .saturating_sub(entries.unwrap_or(HISTORY_SHOWN));
                self.history.split_at(skipped).1.join("\n")
            }
            Command::ShowHost => self.host()?,
            Command::ShowVersion => self.version()?,
            Command::ShowSession(id) => {
                return trace::show(id, settings.trace_wait, &mut self.connection, output);
            }
            Command::Clear => return Ok(output.clear()?),
            Command::Copy => return self.copy_with_defaults(text, script),
            Command::Login(role, password) => return self.login(role, password),
            Command::Source(path) => return self.source(&path),
            Command::Exit => {
                self.has_exited = true;
                return Ok(());
            }
        };
        match of_cqlsh.unwrap_or(status) {
            status if status.is_empty() => Ok(()),
            status => Ok(self.output.status(&status)?),
        }
    }

    fn host(&mut self) -> Result<String, Failure> {
        let (cluster, ..) = self.connection.about()?;
        let end = if self.output.is_cqlsh() { "" } else { "." };
        Ok(format!(
            "Connected to {} at {}{end}",
            escape_controls(&cluster),
            self.connection.options.address()
        ))
    }

    fn version(&mut self) -> Result<String, Failure> {
        let (_, server, cql) = self.connection.about()?;
        let own = env!("CARGO_PKG_VERSION");
        Ok(if self.output.is_cqlsh() {
            format!(
                "[cqlsh {CQLSH_VERSION} | Cassandra {server} | CQL spec {cql} | Native protocol v4]"
            )
        } else {
            format!(
                "[messina cql {own} | release version {server} | CQL {cql} | native protocol v4]"
            )
        })
    }

    /// Shows what precedes the first prompt.
    pub(crate) fn greet(&mut self) -> Result<(), Failure> {
        let host = self.host()?;
        if self.output.is_cqlsh() {
            let version = self.version()?;
            self.output
                .status(&format!("{host}\n{version}\nUse HELP for help."))?;
        } else {
            terminal::note(&format!("{host} Type HELP for help."));
        }
        Ok(())
    }

    fn source(&mut self, path: &Path) -> Result<(), Failure> {
        if self.depth == DEPTH_MAX {
            return Err(Failure::statement(format!(
                "SOURCE is nested {DEPTH_MAX} deep; a script may be running itself"
            )));
        }
        let script = Script::open(path)?;
        let before = (
            self.settings,
            self.output.expand,
            self.connection.keyspace(),
        );
        self.depth += 1;
        let outcome = self.run_script(script);
        self.depth -= 1;
        // cqlsh runs the file in a shell of its own, so that its USE, EXIT and settings end with it.
        if self.output.is_cqlsh() {
            (self.settings, self.output.expand, self.has_exited) = (before.0, before.1, false);
            if let Some(keyspace) = before
                .2
                .filter(|own| Some(own) != self.connection.keyspace().as_ref())
            {
                // Were the script to go on, its statements would reach the wrong keyspace.
                self.connection
                    .use_keyspace(&keyspace)
                    .inspect_err(|_| self.has_exited = true)?;
            }
        }
        outcome
    }

    fn copy_with_defaults(&mut self, text: &str, script: &mut Script) -> Result<(), Failure> {
        let added = self
            .copy_options
            .add_to(text, self.connection.keyspace().as_deref());
        // Its rows have not been read, and must not be run as statements.
        self.has_exited |=
            added.is_err() && script.has_rows && text.to_ascii_uppercase().contains("STDIN");
        let (text, note) = added?;
        note.iter().for_each(|note| terminal::note(note));
        self.copy(&text, script)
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
        let rows = crate::rows::read(text, script, self.settings.is_interactive)?;
        let is_unclosed = rows.as_ref().is_some_and(|rows| rows.is_unclosed);
        let input = rows.map(|rows| rows.rows);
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
            options,
            keyspace.as_deref(),
            self.settings.consistency,
            text,
            input,
        );
        let summary = waiter
            .wait(copy)?
            .map_err(|error| Failure::statement(error.to_string()))?;
        status::count_as_cqlsh(text, &summary, &mut self.output)?;
        terminal::note(&summary.to_string());
        if is_unclosed {
            Err(Failure::Reported)
        } else {
            Ok(())
        }
    }
}
