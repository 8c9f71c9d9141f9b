//! What a view check has yet to scan.

use cql_mutation::Position;
use cql_types::Token;

/// The first token that a view check has yet to scan. Positions are ordered as a check passes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckPosition {
    /// In the base table.
    Base(Token),
    /// In the view; the base table is done.
    View(Token),
    /// Both are done.
    End,
}

impl CheckPosition {
    /// Where a check begins.
    pub const START: Self = Self::Base(Token(i64::MIN));
}

/// One of the two tables that a check scans.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckedTable {
    /// Its scan finds the missing and the different rows.
    Base,
    /// Its scan finds the surplus rows.
    View,
}

/// Tokens that a check scans. Ranges are ordered as their positions are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckRange {
    /// The table whose tokens they are.
    pub table: CheckedTable,
    /// The first token.
    pub first: Token,
    /// The last token, which is not below the first.
    pub last: Token,
}

impl CheckRange {
    /// Where it begins.
    #[must_use]
    pub const fn position(self) -> CheckPosition {
        match self.table {
            CheckedTable::Base => CheckPosition::Base(self.first),
            CheckedTable::View => CheckPosition::View(self.first),
        }
    }
}

/// How far a range is scanned.
#[derive(Debug)]
pub struct CheckCursor {
    /// `None` at the end.
    pub(super) rest: Option<CheckRange>,
    /// What is done of the first token of the rest.
    pub(super) resume: Option<Box<Position>>,
}

impl CheckCursor {
    /// Before the first row of a range.
    #[must_use]
    pub const fn new(range: CheckRange) -> Self {
        Self {
            rest: Some(range),
            resume: None,
        }
    }

    /// Whether nothing is left to scan.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        self.rest.is_none()
    }

    /// Keeps the lower half of the tokens that are left, and returns the upper half. A single token
    /// cannot be split.
    pub fn split_off(&mut self) -> Option<CheckRange> {
        let CheckRange { first, last, .. } = self.rest?;
        let middle = first.unsigned().midpoint(last.unsigned());
        self.keep_until(Token::from_unsigned(middle))
    }

    /// Keeps only the token that it is in the middle of, if any, and returns the others. Whoever
    /// scans those counts no row twice.
    pub fn take_unscanned(&mut self) -> Option<CheckRange> {
        if self.resume.is_none() {
            return self.rest.take();
        }
        self.keep_until(self.rest?.first)
    }

    fn keep_until(&mut self, last: Token) -> Option<CheckRange> {
        let rest = self.rest.filter(|rest| last < rest.last)?;
        self.rest = Some(CheckRange { last, ..rest });
        Some(CheckRange {
            first: Token(last.0 + 1),
            ..rest
        })
    }
}
