//! The actions that a point can be enabled for, and how operators write them.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

/// The effect of an enabled point on code that passes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The call fails with [`Injected`](super::Injected).
    Fail,
    /// It panics.
    Panic,
    /// It goes on after that time, or when the point is disabled. Only where the code can wait, elsewhere nothing.
    Delay(Duration),
    /// It goes on when a message comes or has come since the point was enabled, and fails after
    /// [`Injections::MESSAGE_TIMEOUT`](super::Injections::MESSAGE_TIMEOUT). Only where the code can wait, elsewhere nothing.
    AwaitMessage,
    /// As [`Action::AwaitMessage`], but each activation needs a message of its own.
    AwaitOwnMessage,
    /// Nothing by itself: the code there has something of its own to do.
    Custom,
}

/// When an enabled point acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Times {
    /// At every activation.
    Always,
    /// At one activation, after `skip` others; when that has ended, the point is disabled.
    Once {
        /// Activations that go by.
        skip: u64,
    },
}

impl Action {
    /// The word with which operators ask for it.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Fail => "fail",
            Self::Panic => "panic",
            Self::Delay(_) => "delay",
            Self::AwaitMessage => "await_message",
            Self::AwaitOwnMessage => "await_own_message",
            Self::Custom => "custom",
        }
    }
}

/// What [`read_settings`] asks for; whatever else an operator writes is a parameter of the point.
pub const SETTINGS: [&str; 4] = ["action", "delay_ms", "one_shot", "skip"];

/// Reads what a point shall be enabled for. Each setting may be absent: without any, every activation fails.
///
/// # Errors
/// Which setting cannot be so, and what to write, for the operator.
pub fn read_settings<'s>(
    setting: impl Fn(&str) -> Option<&'s str>,
) -> Result<(Action, Times), String> {
    let skip = parsed("skip", setting("skip"), 0)?;
    let times = match (parsed("one_shot", setting("one_shot"), false)?, skip) {
        (true, skip) => Times::Once { skip },
        (false, 0) => Times::Always,
        (false, _) => return Err("`skip` requires `one_shot=true`".to_owned()),
    };
    let delay_ms: u64 = parsed("delay_ms", setting("delay_ms"), 0)?;
    let action = match (setting("action").unwrap_or("fail"), delay_ms) {
        ("delay", 1..) => Action::Delay(Duration::from_millis(delay_ms)),
        ("delay", 0) => return Err("`action=delay` needs `delay_ms`".to_owned()),
        (_, 1..) => return Err("`delay_ms` requires `action=delay`".to_owned()),
        ("fail", _) => Action::Fail,
        ("panic", _) => Action::Panic,
        ("await_message", _) => Action::AwaitMessage,
        ("await_own_message", _) => Action::AwaitOwnMessage,
        ("custom", _) => Action::Custom,
        (other, _) => {
            return Err(format!(
                "`action` cannot be `{other}`; write fail, panic, delay, await_message, await_own_message or custom"
            ));
        }
    };
    Ok((action, times))
}

fn parsed<T>(name: &str, text: Option<&str>, absent: T) -> Result<T, String>
where
    T: FromStr,
    T::Err: Display,
{
    let Some(text) = text else {
        return Ok(absent);
    };
    text.parse()
        .map_err(|error| format!("`{name}` cannot be `{text}`: {error}"))
}
