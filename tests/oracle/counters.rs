//! Updates and deletions of counters.

use crate::oracle::table::{Table, bindable, names};
use crate::oracle::values::{Generator, commas};

/// The step of a program behind which it only deletes: in Cassandra, the result of an increment after a deletion is undefined.
pub(crate) const LAST_INCREMENT: i64 = 35;

pub(crate) fn write(table: &Table, deletes: bool, generator: &mut Generator) -> String {
    if !generator.one_in(5) {
        return single(table, deletes, generator);
    }
    let statements = Vec::from_iter((0..3).map(|_| single(table, deletes, generator)));
    format!(
        "BEGIN {}BATCH {} APPLY BATCH",
        generator.word("|UNLOGGED |COUNTER |COUNTER |COUNTER "),
        statements.join("; ")
    )
}

fn single(table: &Table, deletes: bool, generator: &mut Generator) -> String {
    let is_static = !table.statics.is_empty() && generator.one_in(6);
    let (cells, clustering) = if is_static {
        (Vec::from_iter(&table.statics), 0)
    } else {
        (table.cells(), table.clustering.len())
    };
    let mut cells = Vec::from_iter((0..=generator.below(3)).map(|_| *generator.pick(&cells)));
    let row = table.named(clustering, generator);
    if row
        .iter()
        .any(|relation| relation.starts_with('c') && relation.contains(" IN ("))
    {
        // Cassandra increments a static counter once for each row that is named.
        cells.retain(|column| !column.name.starts_with('s'));
        cells.push(&table.regulars[0]);
    }
    let row = row.join(" AND ");
    if deletes && generator.one_in(3) {
        return format!(
            "DELETE FROM t WHERE {}",
            table.rows(generator).join(" AND ")
        );
    }
    if deletes {
        return format!("DELETE {} FROM t WHERE {row}", names(cells));
    }
    let increments = cells.iter().map(|column| {
        let operand = match generator.below(30) {
            0 => "unset".to_owned(),
            _ => generator.constant(&column.ty),
        };
        // Cassandra notices that this cannot be negated only if `IN` names a row.
        let is_least = operand == i64::MIN.to_string();
        let form = generator.word(if is_least {
            "# +="
        } else {
            "# = # +|# = # -|# +=|# -="
        });
        format!("{} {}", form.replace('#', &column.name), bindable(&operand))
    });
    format!("UPDATE t SET {} WHERE {row}", commas(increments))
}
