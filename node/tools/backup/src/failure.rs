//! How a command ends that has not fully succeeded.

/// What to write to standard error, and the exit code.
#[derive(Debug)]
pub struct Failure {
    /// The cause, and the remedy if there is one.
    pub text: String,
    /// It is 1, or 2 for a backup that was saved with a warning.
    pub exit_code: u8,
}

impl From<String> for Failure {
    fn from(text: String) -> Self {
        Self { text, exit_code: 1 }
    }
}
