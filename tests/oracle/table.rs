//! A table, and relations on its columns.

use cql_types::CqlType;

use crate::oracle::values::{Generator, commas};

pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) ty: CqlType,
    /// What a column of the key may be, and what the others often are.
    usual: Vec<String>,
    usual_json: Vec<String>,
}

/// How a table is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Workload {
    Plain,
    Conditional,
    Counters,
    Indexed,
    Transactions,
}

pub(crate) struct Table {
    pub(crate) workload: Workload,
    pub(crate) partition: Vec<Column>,
    pub(crate) clustering: Vec<Column>,
    pub(crate) statics: Vec<Column>,
    pub(crate) regulars: Vec<Column>,
    /// For each clustering column.
    pub(crate) descends: Vec<bool>,
}

/// A constant that a prepared statement binds instead.
pub(crate) fn bindable(constant: &str) -> String {
    format!("‹{constant}›")
}

pub(crate) fn names<'c>(columns: impl IntoIterator<Item = &'c Column>) -> String {
    commas(columns.into_iter().map(|column| &column.name))
}

pub(crate) fn values<'c>(
    columns: impl IntoIterator<Item = &'c Column>,
    generator: &mut Generator,
) -> String {
    commas(columns.into_iter().map(|column| column.usual(generator)))
}

impl Column {
    pub(crate) fn usual(&self, generator: &mut Generator) -> String {
        bindable(generator.pick::<String>(&self.usual))
    }

    pub(crate) fn usual_json(&self, generator: &mut Generator) -> &String {
        generator.pick(&self.usual_json)
    }

    pub(crate) fn named(&self, generator: &mut Generator) -> String {
        match generator.below(6) {
            0 => format!(
                "{} IN ({})",
                self.name,
                generator.list(0, 4, |generator| self.usual(generator))
            ),
            _ => format!("{} = {}", self.name, self.usual(generator)),
        }
    }

    pub(crate) fn filter(&self, generator: &mut Generator) -> String {
        let name = &self.name;
        match (&self.ty, generator.below(4)) {
            (CqlType::Map { key, .. }, 0) => {
                format!("{name} CONTAINS KEY {}", bindable(&generator.constant(key)))
            }
            (CqlType::Map { key, value, .. }, 1) => format!(
                "{name}[{}] = {}",
                generator.constant(key),
                bindable(&generator.constant(value))
            ),
            (
                CqlType::Map { value: part, .. }
                | CqlType::List { element: part, .. }
                | CqlType::Set { element: part, .. },
                ..3,
            ) => format!("{name} CONTAINS {}", bindable(&generator.constant(part))),
            _ if generator.one_in(2) => self.named(generator),
            _ => format!(
                "{name} {} {}",
                generator.word("<|<=|>|>="),
                self.usual(generator)
            ),
        }
    }
}

impl Table {
    pub(crate) fn new(workload: Workload, generator: &mut Generator) -> Self {
        let (partition, clustering) = (1 + generator.below(4) / 3, generator.below(4));
        let statics =
            generator.below(3).min(clustering) * usize::from(workload != Workload::Indexed);
        let mut columns = |letter: char, count, depth: Option<u8>| {
            Vec::from_iter((0..count).map(|number| {
                let ty = match depth {
                    Some(_) if workload == Workload::Indexed => CqlType::Int,
                    None if workload == Workload::Indexed => {
                        crate::oracle::indexes::regular_type(number)
                    }
                    Some(depth) => generator.key_type(depth),
                    None if workload == Workload::Counters => CqlType::Counter,
                    None => generator.ty(2),
                };
                let (usual, usual_json) = std::iter::repeat_with(|| {
                    (generator.clone().constant(&ty), generator.json(&ty))
                })
                .filter(|(value, _)| letter != 'p' || !value.contains("''") && value != "0x")
                // Conditions must often find their row.
                .take(
                    if matches!(workload, Workload::Conditional | Workload::Transactions) {
                        2
                    } else {
                        3
                    },
                )
                .collect();
                Column {
                    name: format!("{letter}{number}"),
                    ty,
                    usual,
                    usual_json,
                }
            }))
        };
        Self {
            workload,
            partition: columns('p', partition, Some(1)),
            clustering: columns('c', clustering, Some(1)),
            statics: columns('s', statics, None),
            regulars: columns('v', if workload == Workload::Plain { 7 } else { 4 }, None),
            descends: (0..clustering).map(|_| generator.one_in(3)).collect(),
        }
    }

    pub(crate) fn key(&self) -> impl Iterator<Item = &Column> {
        self.partition.iter().chain(&self.clustering)
    }

    pub(crate) fn cells(&self) -> Vec<&Column> {
        self.statics.iter().chain(&self.regulars).collect()
    }

    pub(crate) fn columns(&self) -> Vec<&Column> {
        self.key().chain(self.cells()).collect()
    }

    /// The first clustering columns with their directions, or the opposite ones.
    pub(crate) fn order(&self, is_reverse: bool) -> Vec<String> {
        self.clustering
            .iter()
            .zip(&self.descends)
            .map(|(column, descends)| {
                format!(
                    "{} {}",
                    column.name,
                    if *descends == is_reverse {
                        "ASC"
                    } else {
                        "DESC"
                    }
                )
            })
            .collect()
    }

    pub(crate) fn definitions(&self, generator: &Generator) -> Vec<String> {
        let types = generator.user_types.iter().map(|def| {
            format!(
                "CREATE TYPE {} ({})",
                def.name,
                commas(def.fields.iter().map(|(name, ty)| format!("{name} {ty}")))
            )
        });
        let columns = commas(self.columns().iter().map(|Column { name, ty, .. }| {
            format!(
                "{name} {ty}{}",
                if name.starts_with('s') { " STATIC" } else { "" }
            )
        }));
        let rest = if self.clustering.is_empty() {
            "))".to_owned()
        } else {
            format!(
                ", {})) WITH CLUSTERING ORDER BY ({})",
                names(&self.clustering),
                commas(self.order(false))
            )
        };
        let mode = match (
            self.workload == Workload::Transactions,
            self.clustering.is_empty(),
        ) {
            (false, _) => "",
            (true, true) => " WITH transactional_mode = 'full'",
            (true, false) => " AND transactional_mode = 'full'",
        };
        types
            .chain([format!(
                "CREATE TABLE t ({columns}, PRIMARY KEY (({}){rest}{mode}",
                names(&self.partition)
            )])
            .collect()
    }

    /// Deletes all that programs write; TRUNCATE takes Cassandra far longer, but a deleted counter cannot be used again there.
    pub(crate) fn clearing(&self) -> String {
        if self.workload == Workload::Counters {
            return "TRUNCATE t".to_owned();
        }
        let all = self
            .partition
            .iter()
            .map(|column| format!("{} IN ({})", column.name, commas(&column.usual)));
        format!("DELETE FROM t WHERE {}", Vec::from_iter(all).join(" AND "))
    }

    /// Names partitions, and so many of the clustering columns.
    pub(crate) fn named(&self, clustering: usize, generator: &mut Generator) -> Vec<String> {
        self.key()
            .take(self.partition.len() + clustering)
            .map(|column| column.named(generator))
            .collect()
    }

    /// Names partitions, and any rows of them.
    pub(crate) fn rows(&self, generator: &mut Generator) -> Vec<String> {
        let prefix = generator
            .below(self.clustering.len() + 1)
            .saturating_sub(generator.below(2));
        let (mut relations, rest) = (self.named(prefix, generator), &self.clustering[prefix..]);
        // Where the two ends of a range name different columns, Cassandra misses or adds rows.
        let (has_tuples, last) = (generator.one_in(2), generator.below(rest.len().max(1)));
        let operators = ["", "", ">|>=", "<|<=", ">|>= <|<=", "=|IN"];
        for operators in generator
            .pick(&operators)
            .split_terminator(' ')
            .filter(|_| !rest.is_empty())
        {
            let columns = &rest[..=last];
            let tuple = |generator: &mut Generator| format!("({})", values(columns, generator));
            relations.push(match generator.word(operators) {
                "IN" => format!("({}) IN ({})", names(columns), generator.list(1, 3, tuple)),
                operator if has_tuples => {
                    format!("({}) {operator} {}", names(columns), tuple(generator))
                }
                operator => format!("{} {operator} {}", rest[0].name, rest[0].usual(generator)),
            });
        }
        relations
    }
}
