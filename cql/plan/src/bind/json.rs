//! INSERT JSON: the object is read once for a request, and its fields join the bound values.

use cql_schema::Table;
use cql_syntax::JsonDefault;
use cql_types::{Bound, json};

use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{BindContext, BindValues};
use crate::plan::JsonRow;

/// The values of a request, and behind them one for each column of the table.
pub(super) struct WithColumns<'v, V: ?Sized> {
    values: &'v V,
    columns: Vec<Bound<Vec<u8>>>,
}

impl<V: BindValues + ?Sized> BindValues for WithColumns<'_, V> {
    fn len(&self) -> usize {
        self.values.len()
    }

    fn get(&self, index: usize) -> Bound<&[u8]> {
        let column = index
            .checked_sub(JsonRow::FIRST_MARKER)
            .and_then(|column| self.columns.get(column));
        column.map_or_else(|| self.values.get(index), Bound::view)
    }
}

impl JsonRow {
    pub(super) fn read<'v, V: BindValues + ?Sized>(
        &self,
        table: &Table,
        values: &'v V,
        ctx: &BindContext,
    ) -> Result<WithColumns<'v, V>, PlanError> {
        let refuse = |why: String| {
            PlanError::invalid(why)
                .at(self.span)
                .with_code(DiagnosticCode::Json)
        };
        let Bound::Value(text) = self.text.evaluate(values, ctx)? else {
            return Err(refuse("Got null for INSERT JSON values".to_owned()));
        };
        let text = String::from_utf8_lossy(&text);
        let mut fields = json::fields(&text)
            .map_err(|why| refuse(format!("Could not decode JSON string as a map: {why}")))?;
        let mut columns = Vec::with_capacity(table.columns().len());
        for column in table.columns() {
            columns.push(match (fields.remove(&*column.name), self.default) {
                (Some(text), _) => json::from_json(&column.ty, text)
                    .map_err(|why| {
                        refuse(format!(
                            "Error decoding JSON value for {}: {why}",
                            column.name
                        ))
                    })?
                    .map_or(Bound::Null, Bound::Value),
                (None, JsonDefault::Null) => Bound::Null,
                (None, JsonDefault::Unset) => Bound::Unset,
            });
        }
        match fields.keys().next() {
            None => Ok(WithColumns { values, columns }),
            Some(name) => Err(refuse(format!(
                "JSON values map contains unrecognized column: {name}"
            ))
            .did_you_mean(name, table.columns().iter().map(|column| &*column.name))),
        }
    }
}
