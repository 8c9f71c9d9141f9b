//! `USING TIMEOUT`: how long a statement may take, in the place of the node's option.

use std::time::Duration;

use cql_types::{Bound, CqlDuration};

use crate::error::PlanError;
use crate::expr::{BindContext, BindValues, Term};
use crate::plan::ReadPlan;

/// As long as the options for timeouts may be.
const TIMEOUT_MAX: Duration = Duration::from_secs(3_600);

impl ReadPlan {
    /// The time that the statement gives each page, if it names one.
    ///
    /// # Errors
    /// `INVALID` if it is null, negative, finer than milliseconds or above an hour.
    #[inline]
    pub fn timeout<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Option<Duration>, PlanError> {
        self.timeout
            .as_ref()
            .map_or(Ok(None), |term| timeout(term, values, ctx))
    }
}

/// `None` if the value is unset.
pub(super) fn timeout<V: BindValues + ?Sized>(
    term: &Term,
    values: &V,
    ctx: &BindContext,
) -> Result<Option<Duration>, PlanError> {
    match term.evaluate(values, ctx)? {
        Bound::Unset => Ok(None),
        Bound::Null => decode(None).map(Some),
        Bound::Value(bytes) => decode(Some(&bytes)).map(Some),
    }
}

/// For a statement that takes no bound values.
pub(crate) fn literal_timeout(term: &Term) -> Result<Duration, PlanError> {
    match term {
        Term::Constant(bytes) => decode(Some(bytes)),
        _ => decode(None),
    }
}

fn decode(bytes: Option<&[u8]>) -> Result<Duration, PlanError> {
    let nanos = match bytes.map(CqlDuration::from_bytes) {
        Some(Ok(CqlDuration {
            months: 0,
            days: 0,
            nanos,
        })) if nanos % 1_000_000 == 0 => u64::try_from(nanos).ok(),
        Some(_) | None => None,
    };
    match nanos.map(Duration::from_nanos) {
        Some(timeout) if timeout <= TIMEOUT_MAX => Ok(timeout),
        Some(_) | None => Err(PlanError::invalid("Invalid timeout value")
            .help("use a whole number of milliseconds up to one hour, such as 500ms or 30s")),
    }
}
