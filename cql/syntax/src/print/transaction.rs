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
        let is_conditional = !self.conditions.is_empty();
        clause(f, " IF ", &self.conditions)?;
        f.write_str(flag(is_conditional, " THEN"))?;
        for write in &self.writes {
            write!(f, " {write};")?;
        }
        f.write_str(flag(is_conditional, " END IF"))?;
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
