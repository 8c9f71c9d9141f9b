//! Transactions.

use std::fmt::{self, Display, Formatter};

use super::{clause, commas, flag};
use crate::ast::{Let, Transaction, TransactionCondition, TransactionSelect, TransactionTest};

impl Display for Transaction {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("BEGIN TRANSACTION")?;
        for Let {
            spelling, select, ..
        } in &self.lets
        {
            write!(f, " LET {spelling} = ({select});")?;
        }
        if let Some(select) = &self.select {
            write!(f, " {select};")?;
        }
        let mut is_conditional = false;
        for branch in &self.branches {
            let has_conditions = !branch.conditions.is_empty();
            f.write_str(flag(is_conditional, " ELSE"))?;
            clause(f, " IF ", &branch.conditions)?;
            f.write_str(flag(has_conditions, " THEN"))?;
            for write in &branch.writes {
                write!(f, " {write};")?;
            }
            is_conditional |= has_conditions;
        }
        f.write_str(flag(is_conditional, " END IF"))?;
        for write in &self.trailing_writes {
            write!(f, " {write};")?;
        }
        f.write_str(" COMMIT TRANSACTION")
    }
}

impl Display for TransactionSelect {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rows(select) => select.fmt(f),
            Self::References(references) => {
                f.write_str("SELECT ")?;
                commas(f, references)
            }
        }
    }
}

impl Display for TransactionCondition {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let left = &self.left;
        match &self.test {
            TransactionTest::IsNull => write!(f, "{left} IS NULL"),
            TransactionTest::IsNotNull => write!(f, "{left} IS NOT NULL"),
            TransactionTest::Compare(operator, right) => {
                write!(f, "{left} {} {right}", operator.symbol())
            }
        }
    }
}
