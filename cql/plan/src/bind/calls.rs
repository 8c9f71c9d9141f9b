//! Calls the user-defined functions in the terms of a statement, before it is bound.

use std::sync::Arc;
use std::time::Duration;

use cql_types::Bound;

use crate::bind::timeout::timeout;
use crate::error::PlanError;
use crate::expr::{
    BindContext, BindValues, CallResults, Computation, Inputs, NoRow, OwnedValues, UserFunctions,
};

/// The values of a request, followed by the results of its calls.
#[derive(Debug)]
pub struct ComputedValues {
    bound: OwnedValues,
    results: CallResults,
}

impl ComputedValues {
    /// A copy of the values, without any results.
    #[must_use]
    pub fn new(values: &dyn BindValues) -> Self {
        Self {
            bound: OwnedValues::copy(values),
            results: CallResults::default(),
        }
    }

    /// The bytes of all values.
    #[must_use]
    pub fn byte_count(&self) -> usize {
        self.bound.byte_count() + self.results.byte_count()
    }

    /// All values, by the index of their markers.
    #[must_use]
    pub fn to_vec(&self) -> Vec<Bound<&[u8]>> {
        (0..self.len()).map(|index| self.get(index)).collect()
    }
}

impl BindValues for ComputedValues {
    fn len(&self) -> usize {
        self.bound.len() + self.results.count()
    }

    fn get(&self, index: usize) -> Bound<&[u8]> {
        match index.checked_sub(self.bound.len()) {
            Some(call) => self.results.get(call).map_or(Bound::Null, Bound::Value),
            None => self.bound.get(index),
        }
    }
}

impl UserFunctions {
    /// Computes the values to bind the statement with. `values` has one for each marker.
    #[must_use]
    pub fn call(
        self: &Arc<Self>,
        values: &dyn BindValues,
        ctx: BindContext,
    ) -> Computation<'static, Result<ComputedValues, PlanError>> {
        let functions = Arc::clone(self);
        let mut values = ComputedValues::new(values);
        Computation::new(move |mut meter| async move {
            let (mut buffer, bound_bytes) = (Vec::new(), values.byte_count());
            meter.count_value(bound_bytes);
            if meter.is_due() {
                meter.pause(bound_bytes).await?;
            }
            for call in &functions.calls {
                let inputs = Inputs {
                    row: &NoRow,
                    values: &values,
                    ctx,
                };
                let mut result = call.evaluate(&inputs, &mut buffer, &mut meter)?;
                if meter.has_paused_call() {
                    let bytes = bound_bytes + values.results.byte_count();
                    result = call.resume(&mut buffer, bytes, &mut meter).await?;
                }
                values.results.push(result)?;
                if meter.is_due() {
                    meter
                        .pause(bound_bytes + values.results.byte_count())
                        .await?;
                }
            }
            meter.report(bound_bytes + values.results.byte_count());
            Ok(values)
        })
    }

    /// The longest `USING TIMEOUT` of the statement. An invalid one is left for binding to report.
    #[must_use]
    pub fn timeout(&self, values: &dyn BindValues, ctx: &BindContext) -> Option<Duration> {
        self.timeouts
            .iter()
            .filter_map(|term| timeout(term, values, ctx).ok()?)
            .max()
    }
}
