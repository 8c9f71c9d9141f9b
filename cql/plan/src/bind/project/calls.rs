//! Runs the user-defined functions and aggregates of a selection, and pauses when a time slice is over.

use cql_java::State;

use crate::bind::project::row::View;
use crate::bind::project::totals::{Totals, check_aggregate_bytes};
use crate::error::PlanError;
use crate::expr::{BindContext, Inputs, Meter, OwnedValues};
use crate::plan::Projection;

/// What the calls keep from one row to the next.
#[derive(Debug, Default)]
pub(super) struct RowCalls {
    /// The decoded state of each aggregate in the open group.
    states: Vec<State>,
    pub(super) state_bytes: usize,
    buffer: Vec<u8>,
}

impl RowCalls {
    /// Gives a row the results of its functions, and adds it to the aggregates.
    #[inline]
    pub(super) async fn run(
        &mut self,
        projection: &Projection,
        view: &mut View<'_, '_>,
        meter: &mut Meter,
    ) -> Result<(), PlanError> {
        view.results.clear();
        let mut states = self.states.iter_mut();
        for one in &projection.calls {
            if meter.is_due() {
                meter
                    .pause(self.state_bytes + view.results.byte_count())
                    .await?;
            }
            let mut result = None;
            if let Some(state) = one.call.callee.aggregate().and_then(|_| states.next()) {
                let before = state.retained_bytes();
                one.call.accumulate(state, &view.inputs(), meter)?;
                if meter.has_paused_call() {
                    let bytes = self.state_bytes + view.results.byte_count();
                    Box::pin(one.call.resume_accumulating(state, bytes, meter)).await?;
                }
                self.state_bytes = self.state_bytes + state.retained_bytes() - before;
                check_aggregate_bytes(self.state_bytes)?;
            } else if one.has_aggregate || one.is_per_group {
                meter.count_value(0);
            } else {
                result = one.call.evaluate(&view.inputs(), &mut self.buffer, meter)?;
                if meter.has_paused_call() {
                    let bytes = self.state_bytes + view.results.byte_count();
                    result = Box::pin(one.call.resume(&mut self.buffer, bytes, meter)).await?;
                }
            }
            view.results.push(result)?;
        }
        Ok(())
    }

    /// Gives each aggregate a state of its own, since a body may change it.
    pub(super) async fn begin_group(
        &mut self,
        projection: &Projection,
        meter: &mut Meter,
    ) -> Result<(), PlanError> {
        for one in &projection.calls {
            let Some(aggregate) = one.call.callee.aggregate() else {
                continue;
            };
            if meter.is_due() {
                meter.pause(self.state_bytes).await?;
            }
            let state = one.call.initial_state(aggregate, meter)?;
            self.state_bytes += state.retained_bytes();
            check_aggregate_bytes(self.state_bytes)?;
            self.states.push(state);
        }
        Ok(())
    }

    /// Adds the results of the aggregates, and of the functions outside of them, to the totals of a group.
    pub(super) async fn end_group(
        &mut self,
        projection: &Projection,
        totals: &mut Totals,
        values: &OwnedValues,
        ctx: BindContext,
        meter: &mut Meter,
    ) -> Result<(), PlanError> {
        let state_bytes = std::mem::take(&mut self.state_bytes);
        meter.count_value(state_bytes);
        let mut states = self.states.drain(..);
        for one in &projection.calls {
            if meter.is_due() {
                meter
                    .pause(state_bytes.max(totals.calls.byte_count()))
                    .await?;
            }
            let mut result = match one.call.callee.aggregate().and_then(|_| states.next()) {
                Some(state) => one.call.finish(state, &ctx, &mut self.buffer, meter)?,
                None if one.is_per_group => {
                    let inputs = Inputs {
                        row: &*totals,
                        values,
                        ctx,
                    };
                    one.call.evaluate(&inputs, &mut self.buffer, meter)?
                }
                None => None,
            };
            if meter.has_paused_call() {
                let bytes = state_bytes + totals.calls.byte_count();
                result = Box::pin(one.call.resume(&mut self.buffer, bytes, meter)).await?;
            }
            totals.calls.push(result)?;
        }
        if meter.is_due() {
            meter.pause(totals.calls.byte_count()).await?;
        }
        Ok(())
    }
}
