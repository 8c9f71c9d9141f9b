//! Applies the rows of the CDC log of `t` to the table `replica`, knowing only what a consumer knows.

use std::collections::BTreeMap;

use cql_protocol::OutgoingValues;
use cql_types::{Bound, CqlType, ListIter, MapIter, TupleIter, Uuid, timeuuid_micros};
use messina_tests::client::{Connection, QueryResponse, one};

use crate::oracle::table::{Column, Table, names};
use crate::oracle::values::{Generator, commas};

/// The cells of a row that are not null, by the names of their columns.
pub(crate) type Row = BTreeMap<String, Vec<u8>>;

pub(crate) fn rows(response: &QueryResponse) -> Vec<Row> {
    let columns = &response.rows().unwrap().metadata.columns;
    Vec::from_iter(response.cells().into_iter().map(|cells| {
        let cells = columns.iter().zip(cells);
        cells
            .filter_map(|(column, cell)| Some((column.name.clone(), cell?)))
            .collect()
    }))
}

/// An assignment or relation, with the values of its markers.
type Clause<'r> = (String, Vec<&'r [u8]>);

/// The clustering values at one end of a range, and whether it includes them.
type End<'e, 'r> = (&'e [&'r [u8]], bool);

fn join<'r>(clauses: &[Clause<'r>], separator: &str) -> Clause<'r> {
    let (texts, values): (Vec<_>, Vec<_>) = clauses.iter().cloned().unzip();
    (texts.join(separator), values.concat())
}

fn values<'c>(columns: impl IntoIterator<Item = &'c Column>, row: &Row) -> Vec<&[u8]> {
    let cells = columns
        .into_iter()
        .map_while(|column| row.get(&column.name));
    cells.map(Vec::as_slice).collect()
}

fn equalities<'c>(columns: impl IntoIterator<Item = &'c Column>, row: &Row) -> Vec<Clause<'_>> {
    let equality =
        |Column { name, .. }: &Column| Some((format!("{name} = ?"), vec![&row.get(name)?[..]]));
    columns.into_iter().map_while(equality).collect()
}

fn using(row: &Row) -> String {
    let time = timeuuid_micros(&Uuid::from_slice(&row["cdc$time"]).unwrap()).unwrap();
    match row.get("cdc$ttl") {
        Some(ttl) => {
            let ttl = i64::from_be_bytes(ttl[..].try_into().unwrap());
            format!("USING TIMESTAMP {time} AND TTL {ttl}")
        }
        None => format!("USING TIMESTAMP {time}"),
    }
}

pub(crate) struct Replicator<'a> {
    pub(crate) connection: &'a mut Connection,
    pub(crate) table: &'a Table,
    /// Whether images have all columns, and write times ascend, so that the replica must equal each image.
    pub(crate) checks_images: bool,
}

impl Replicator<'_> {
    pub(crate) async fn apply(&mut self, log: &[Row]) {
        let mut log = log.iter();
        while let Some(row) = log.next() {
            match row["cdc$operation"][0] {
                0 | 9 if self.checks_images => self.check_image(row).await,
                0 | 9 => {}
                operation @ (1 | 2) => self.write(row, operation == 2).await,
                3 | 4 => self.delete(row, &equalities(self.table.key(), row)).await,
                5 | 6 => self.delete_range(row, log.next().unwrap()).await,
                other => panic!("operation {other} is out of place"),
            }
        }
    }

    async fn run(&mut self, text: &str, values: &[&[u8]]) -> QueryResponse {
        let values = Vec::from_iter(values.iter().copied().map(Bound::Value));
        let mut parameters = one();
        parameters.values = OutgoingValues::Positional(&values);
        let response = self.connection.query_with(text, &parameters).await;
        response.unwrap_or_else(|error| panic!("{text} {values:?}: {error}"))
    }

    async fn write(&mut self, row: &Row, is_insert: bool) {
        let (table, using) = (self.table, using(row));
        let (relations, key) = join(&equalities(table.key(), row), " AND ");
        if is_insert {
            let (names, markers) = (names(table.key()), commas(key.iter().map(|_| "?")));
            self.run(
                &format!("INSERT INTO replica ({names}) VALUES ({markers}) {using}"),
                &key,
            )
            .await;
        }
        let (mut deletions, mut changes) = (Vec::new(), Vec::new());
        for column in table.cells() {
            if row.contains_key(&format!("cdc$deleted_{}", column.name)) {
                // This deletes a collection just before the write time, as the log means it.
                deletions.push((format!("{} = null", column.name), Vec::new()));
            }
            changes.extend(assignments(column, row));
        }
        for clauses in [deletions, changes].iter().filter(|all| !all.is_empty()) {
            let (set, values) = join(clauses, ", ");
            let text = format!("UPDATE replica {using} SET {set} WHERE {relations}");
            self.run(&text, &[values, key.clone()].concat()).await;
        }
    }

    async fn delete(&mut self, row: &Row, relations: &[Clause<'_>]) {
        let (relations, values) = join(relations, " AND ");
        self.run(
            &format!("DELETE FROM replica {} WHERE {relations}", using(row)),
            &values,
        )
        .await;
    }

    async fn delete_range(&mut self, first: &Row, second: &Row) {
        let table = self.table;
        let [start, end] = [first, second].map(|row| values(&table.clustering, row));
        let [opens, closes] = [first, second].map(|row| row["cdc$operation"][0]);
        assert!(matches!(closes, 7 | 8), "a range has no end");
        let ranges = if start.is_empty() && end.is_empty() {
            // A deletion of the partition would also take its static cells.
            let any = table.clustering[0]
                .usual(&mut Generator::new(0))
                .replace(['‹', '›'], "");
            Vec::from(["<", ">="].map(|op| vec![(format!("c0 {op} {any}"), Vec::new())]))
        } else {
            slices(table, &[], (&start, opens == 5), (&end, closes == 7))
        };
        for range in ranges {
            self.delete(
                first,
                &[equalities(&table.partition, first), range].concat(),
            )
            .await;
        }
    }

    async fn check_image(&mut self, image: &Row) {
        let table = self.table;
        let (relations, key) = join(&equalities(table.key(), image), " AND ");
        let is_static = key.len() < table.key().count();
        let columns = if is_static {
            &table.statics
        } else {
            &table.regulars
        };
        let text = format!(
            "SELECT {} FROM replica WHERE {relations} LIMIT 1",
            names(columns)
        );
        let found = rows(&self.run(&text, &key).await).pop();
        let is_preimage = image["cdc$operation"] == [0];
        assert!(
            found.is_some() || !is_preimage,
            "no row has the pre-image {image:?}"
        );
        let found = found.unwrap_or_default();
        for Column { name, ty, .. } in columns {
            let (shown, stored) = (image.get(name), found.get(name));
            if let CqlType::List { frozen: false, .. } = ty {
                let shown =
                    shown.map(|map| Vec::from_iter(MapIter::trusted(map).map(|(_, value)| value)));
                let stored = stored.map(|list| Vec::from_iter(ListIter::trusted(list).flatten()));
                assert_eq!(shown, stored, "{name} of {image:?}");
            } else {
                assert_eq!(shown, stored, "{name} of {image:?}");
            }
            let is_marked = image.contains_key(&format!("cdc$deleted_{name}"));
            assert_eq!(
                is_marked,
                is_preimage && stored.is_none(),
                "{name} of {image:?}"
            );
        }
    }
}

/// Sets the value or the elements that a delta has of a column, and deletes the elements that it names.
fn assignments<'r>(Column { name, ty, .. }: &Column, row: &'r Row) -> Vec<Clause<'r>> {
    let [value, deleted] = ["", "cdc$deleted_elements_"].map(|prefix| {
        row.get(&format!("{prefix}{name}"))
            .map(Vec::as_slice)
            .into_iter()
    });
    let keys = deleted.clone().flat_map(ListIter::trusted).flatten();
    let mut all = Vec::new();
    match ty {
        CqlType::List { frozen: false, .. } => {
            let element = format!("{name}[SCYLLA_TIMEUUID_LIST_INDEX(?)]");
            let entries = value.flat_map(MapIter::trusted);
            all.extend(entries.map(|(key, value)| (format!("{element} = ?"), vec![key, value])));
            all.extend(keys.map(|key| (format!("{element} = null"), vec![key])));
        }
        CqlType::Udt { def, frozen: false } => {
            for ((field, _), value) in def.fields.iter().zip(value.flat_map(TupleIter::trusted)) {
                all.extend(value.map(|value| (format!("{name}.{field} = ?"), vec![value])));
            }
            for key in keys {
                let (field, _) =
                    &def.fields[usize::from(u16::from_be_bytes(key.try_into().unwrap()))];
                all.push((format!("{name}.{field} = null"), Vec::new()));
            }
        }
        _ if ty.is_multi_cell() => {
            all.extend(value.map(|value| (format!("{name} += ?"), vec![value])));
            all.extend(deleted.map(|keys| (format!("{name} -= ?"), vec![keys])));
        }
        _ => all.extend(value.map(|value| (format!("{name} = ?"), vec![value]))),
    }
    all
}

/// Divides the rows of `prefix` between two ends, which are in clustering order, into ranges of one column each.
fn slices<'r>(
    table: &Table,
    prefix: &[Clause<'r>],
    (start, has_start): End<'_, 'r>,
    (end, has_end): End<'_, 'r>,
) -> Vec<Vec<Clause<'r>>> {
    const OPEN: End<'_, '_> = (&[], true);
    if (start.is_empty() && !has_start) || (end.is_empty() && !has_end) {
        return Vec::new();
    }
    let depth = prefix.len();
    let relation = |op: &str, value: &'r [u8]| (format!("c{depth} {op} ?"), vec![value]);
    let within = |value, start, end| {
        slices(
            table,
            &[prefix, &[relation("=", value)]].concat(),
            start,
            end,
        )
    };
    if let ([first, start @ ..], [last, end @ ..]) = (start, end)
        && first == last
    {
        return within(first, (start, has_start), (end, has_end));
    }
    let (mut all, mut between) = (Vec::new(), prefix.to_vec());
    if let [first, start @ ..] = start {
        between.push(relation(
            if table.descends[depth] { "<" } else { ">" },
            first,
        ));
        all.extend(within(first, (start, has_start), OPEN));
    }
    if let [last, end @ ..] = end {
        between.push(relation(
            if table.descends[depth] { ">" } else { "<" },
            last,
        ));
        all.extend(within(last, OPEN, (end, has_end)));
    }
    all.push(between);
    all
}
