//! Troubles that last, told once.

use std::fmt;

/// A recurring failure, such as a flush on a full disk. It is news when it begins and when it fails in another way.
#[derive(Debug, Default)]
pub(crate) struct Trouble(Option<String>);

impl Trouble {
    /// Notes an error; whether it is another one than the last.
    pub(crate) fn is_news(&mut self, error: &dyn fmt::Display) -> bool {
        let text = Some(error.to_string());
        let is_news = self.0 != text;
        self.0 = text;
        is_news
    }

    /// Notes a success; whether there was trouble before it.
    pub(crate) fn is_over(&mut self) -> bool {
        self.0.take().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trouble_is_told_once() {
        let mut trouble = Trouble::default();
        assert!(!trouble.is_over());
        assert!(trouble.is_news(&"the disk is full"));
        assert!(!trouble.is_news(&"the disk is full"));
        assert!(trouble.is_news(&"the disk is gone"));
        assert!(trouble.is_over() && !trouble.is_over());
    }
}
