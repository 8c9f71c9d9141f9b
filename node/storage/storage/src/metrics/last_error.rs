//! Logs a recurring error once, and its recovery.

use std::fmt;

/// A recurring failure, such as a flush on a full disk. It is logged when it begins and when the error changes.
#[derive(Debug, Default)]
pub(crate) struct LastError(Option<String>);

impl LastError {
    /// Records an error; whether it differs from the last one.
    pub(crate) fn record(&mut self, error: &dyn fmt::Display) -> bool {
        let text = Some(error.to_string());
        let is_new = self.0 != text;
        self.0 = text;
        is_new
    }

    pub(crate) const fn is_failing(&self) -> bool {
        self.0.is_some()
    }

    /// Notes a success; whether it ends a failure.
    pub(crate) fn clear(&mut self) -> bool {
        self.0.take().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trouble_is_told_once() {
        let mut last_error = LastError::default();
        assert!(!last_error.clear());
        assert!(last_error.record(&"the disk is full"));
        assert!(!last_error.record(&"the disk is full"));
        assert!(last_error.record(&"the disk is gone"));
        assert!(last_error.clear() && !last_error.clear());
    }
}
