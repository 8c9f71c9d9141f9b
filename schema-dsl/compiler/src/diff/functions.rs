//! Differences of functions and aggregates.

use super::change::{Change, Report};
use super::literals;
use crate::definition::{Function, Schema, Type, signature};
use crate::model::FunctionKind;

const NEW_FUNCTION: &str = "CQL cannot replace that. Declare one with a new name, move its callers, and then remove the old one.";

pub(super) fn compare(old: &Schema, new: &Schema, report: &mut Report<'_>) {
    for now in &new.functions {
        let Some(before) = old.function(&now.keyspace, &now.name, &now.parameters) else {
            report(Change::FunctionAdded(now).at(None, now.span));
            continue;
        };
        let is_same = match (&before.kind, &now.kind) {
            _ if !result(old, before).has_same_values(result(new, now)) => Err("result type"),
            (FunctionKind::Scalar(was), FunctionKind::Scalar(is))
                if was.called_on_null_input != is.called_on_null_input =>
            {
                Err("treatment of nulls")
            }
            (FunctionKind::Scalar(was), FunctionKind::Scalar(is)) => Ok(was == is),
            (FunctionKind::Aggregate(was), FunctionKind::Aggregate(is)) => {
                let [a, b] = [was, is].map(|one| one.initial.as_deref().unwrap_or_default());
                Ok(before.ty.has_same_values(&now.ty)
                    && was.state_function == is.state_function
                    && was.reduce_function == is.reduce_function
                    && was.final_function == is.final_function
                    && literals::is_same(a, b))
            }
            (FunctionKind::Scalar(_) | FunctionKind::Aggregate(_), _) => Err("kind"),
        };
        let replaced = Change::FunctionReplaced(now).at(before.span, now.span);
        match is_same {
            Ok(true) => {}
            Ok(false) if is_mask(old, now) => {
                let why = "readers may see more of the values that this function masks";
                report(replaced.breaks(why.to_owned()));
            }
            Ok(false) => report(replaced),
            Err(what) => {
                let difference = format!("the {what} of {} changes", signature(now));
                let change = Change::FunctionChanged.at(before.span, now.span);
                report(change.impossible(difference, NEW_FUNCTION));
            }
        }
    }
    for before in old.functions.iter().rev() {
        if new
            .function(&before.keyspace, &before.name, &before.parameters)
            .is_none()
        {
            let why = format!("{} is not in the files", signature(before));
            report(
                Change::FunctionRemoved(before)
                    .at(before.span, None)
                    .breaks(why),
            );
        }
    }
}

fn result<'a>(schema: &'a Schema, function: &'a Function) -> &'a Type {
    if let FunctionKind::Aggregate(aggregate) = &function.kind
        && let Some(name) = &aggregate.final_function
        && let Some(last) =
            schema.function(&function.keyspace, name, std::slice::from_ref(&function.ty))
    {
        return &last.ty;
    }
    &function.ty
}

fn is_mask(schema: &Schema, function: &Function) -> bool {
    let columns = schema.tables.iter().flat_map(|table| &table.columns);
    let mut masks = columns.filter_map(|column| column.mask.as_ref());
    masks.any(|mask| {
        mask.keyspace.as_ref() == Some(&function.keyspace) && mask.function == function.name
    })
}
