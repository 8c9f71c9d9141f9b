//! DESCRIBE: what is to be described, and the columns of the answer.

use std::sync::Arc;

use cql_schema::KeyspaceKind;
use cql_syntax::{Describe, DescribeDetail, DescribeTarget};
use cql_types::CqlType;

use crate::compile::resolve::Scope;
use crate::plan::{DescribePlan, ResultColumn};

pub(crate) fn describe(
    describe: &Describe,
    scope: &Scope<'_>,
) -> (DescribePlan, Arc<[ResultColumn]>) {
    let names: &[&str] = match &describe.target {
        DescribeTarget::Cluster => &["cluster", "partitioner", "snitch"],
        DescribeTarget::Keyspaces
        | DescribeTarget::Tables
        | DescribeTarget::Types
        | DescribeTarget::Functions
        | DescribeTarget::Aggregates => &["keyspace_name", "type", "name"],
        DescribeTarget::Schema
        | DescribeTarget::FullSchema
        | DescribeTarget::Keyspace(_)
        | DescribeTarget::OnlyKeyspace(_)
        | DescribeTarget::Table(_)
        | DescribeTarget::Type(_)
        | DescribeTarget::Function(_)
        | DescribeTarget::Aggregate(_)
        | DescribeTarget::Index(_)
        | DescribeTarget::View(_)
        | DescribeTarget::Named(_) => &["keyspace_name", "type", "name", "create_statement"],
    };
    let keyspace = scope.keyspace.and_then(|name| scope.schema.keyspace(name));
    let has_ranges = describe.target == DescribeTarget::Cluster
        && keyspace.is_some_and(|keyspace| keyspace.kind == KeyspaceKind::User);
    let text = Arc::new(CqlType::Text);
    let ranges = CqlType::Map {
        key: Arc::clone(&text),
        value: Arc::new(CqlType::List {
            element: text,
            frozen: true,
        }),
        frozen: true,
    };
    let columns = names
        .iter()
        .map(|name| (*name, CqlType::Text))
        .chain(has_ranges.then_some(("range_ownership", ranges)))
        .map(|(name, ty)| ResultColumn {
            keyspace: Arc::from("system"),
            table: Arc::from("describe"),
            name: Arc::from(name),
            ty,
        })
        .collect();
    let plan = DescribePlan {
        target: describe.target.clone(),
        keyspace: scope.keyspace.map(Arc::from),
        has_ranges,
        internals: describe.detail != DescribeDetail::Plain,
    };
    (plan, columns)
}
