//! `messina convert`: gives a stopped node another storage engine.

use std::error::Error;
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use backend::Factory;
use clap::{ArgMatches, Command, arg, value_parser};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use node_config::{Config, Source};
use node_env::Env;
use node_storage::{ConversionProgress, ConversionStage, Converted, StorageOptions};

pub(crate) fn command() -> Command {
    let options = arg!([options] ... "The options that the node is started with").last(true);
    Command::new("convert")
        .about("Converts the data of a stopped node to another storage engine")
        .after_help(
            "It needs as much free space as the data takes. The original stays whole until the copy is verified, \
             and the same command resumes after an interruption.",
        )
        .arg(arg!(--to <ENGINE> "The new engine, such as sstable or lsm").required(true))
        .arg(options.value_parser(value_parser!(OsString)))
}

/// The command line of the node, program name first.
pub(crate) fn node_arguments(matches: &ArgMatches) -> Vec<OsString> {
    let options = matches
        .get_many::<OsString>("options")
        .into_iter()
        .flatten();
    Vec::from_iter(["messina".into()].into_iter().chain(options.cloned()))
}

/// Returns the text to print.
pub(crate) fn run(
    matches: &ArgMatches,
    config: &Config,
    env: &Env,
    engines: &[Box<dyn Factory>],
) -> Result<String, Box<dyn Error>> {
    let target = matches.get_one::<String>("to").ok_or("--to is required")?;
    let options = StorageOptions {
        log_directory: config.commitlog_directory(),
        ..StorageOptions::new(config.data_directory(), 1)
    };
    check_owner(&options.directory)?;
    let mut progress = Progress::new()?;
    let converted = node_storage::convert(env, &options, engines, target, &mut |now| {
        progress.show(now)
    })?;
    let directory = options.directory.display();
    let mut text = match converted {
        Some(Converted { entries, checksum }) => {
            let noun = if entries == 1 { "entry" } else { "entries" };
            format!(
                "{directory} now uses the engine {target}. Verified {entries} {noun} with checksum {checksum:016x}."
            )
        }
        None => format!("{directory} already uses the engine {target}."),
    };
    let source = config.source("backend");
    if source != Source::Default && config.options.backend != *target {
        text += &format!(
            "\nBefore you start the node, remove the option backend (from {source}) or set it to {target}."
        );
    }
    Ok(text)
}

/// The node could not open the files that another user makes, and the original would be gone by then.
fn check_owner(directory: &Path) -> Result<(), String> {
    let user = rustix::process::geteuid().as_raw();
    match std::fs::metadata(directory.join("FORMAT")).map(|format| format.uid()) {
        Ok(owner) if owner != user => Err(format!(
            "{} belongs to the user with ID {owner}; run the command as that user, for example with `sudo -u '#{owner}'`",
            directory.display()
        )),
        // The conversion reports a directory without data.
        Ok(_) | Err(_) => Ok(()),
    }
}

/// A bar on a terminal, and otherwise a line for each tenth.
struct Progress {
    bar: ProgressBar,
    shown: Option<(ConversionStage, u64)>,
}

impl Progress {
    fn new() -> Result<Self, Box<dyn Error>> {
        let style = ProgressStyle::with_template("{prefix} [{wide_bar}] {percent}%, {eta} left")?;
        let bar = ProgressBar::new(1_000)
            .with_style(style.progress_chars("=> "))
            .with_finish(ProgressFinish::AndClear);
        Ok(Self { bar, shown: None })
    }

    fn show(&mut self, ConversionProgress { stage, permille }: ConversionProgress) {
        let label = match stage {
            ConversionStage::Copying => "copying",
            ConversionStage::Verifying => "verifying",
        };
        let before = self.shown.replace((stage, permille / 100));
        if self.bar.is_hidden() && before != self.shown {
            // Nobody may be reading.
            let _ = writeln!(io::stderr(), "{label}: {}%", permille / 10);
        }
        self.bar.set_position(permille);
        if before.map(|(stage, _)| stage) != Some(stage) {
            self.bar.set_prefix(label);
            self.bar.reset_eta();
        }
    }
}
