//! How a command ends that has not fully succeeded.

/// What to write to standard error, and the exit code.
#[derive(Debug)]
pub struct Failure {
    /// The cause, and the remedy if there is one.
    pub text: String,
    /// It is 1, or 2 for a backup that was saved with a warning, and for a partial restore.
    pub exit_code: u8,
}

impl From<String> for Failure {
    fn from(text: String) -> Self {
        Self { text, exit_code: 1 }
    }
}

const PARTIAL: &str = "the restore has ended, but it is partial: rows or writes are missing or may be, as its summary says";

/// A restore that has run to its end.
pub(crate) struct Outcome {
    pub(crate) summary: String,
    /// Whether it has less than was asked for.
    pub(crate) is_partial: bool,
}

impl Outcome {
    /// The summary of a partial restore goes to `print`.
    pub(crate) fn conclude(self, print: impl FnOnce(&str)) -> Result<String, Failure> {
        if !self.is_partial {
            return Ok(self.summary);
        }
        print(&self.summary);
        Err(Failure {
            text: PARTIAL.to_owned(),
            exit_code: 2,
        })
    }

    /// For a caller without exit codes.
    pub(crate) fn into_text(self) -> String {
        if self.is_partial {
            format!("{}\n{PARTIAL}", self.summary)
        } else {
            self.summary
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partial_restore_prints_its_summary_and_exits_with_2() {
        let outcome = |is_partial| Outcome {
            summary: "Restored".to_owned(),
            is_partial,
        };
        let mut printed = String::new();
        let whole = outcome(false).conclude(|text| printed.push_str(text));
        assert_eq!(whole.unwrap(), "Restored");
        let partial = outcome(true).conclude(|text| printed.push_str(text));
        assert_eq!(partial.unwrap_err().exit_code, 2);
        assert_eq!(printed, "Restored");
    }
}
