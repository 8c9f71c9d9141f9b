//! `system.unsupported_features`, for those who get such an error and can reach only the CQL port.

use cql_text::plain_text;
use system_tables::system::unsupported_features::{Key, Row, insert};

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    node_api::missing_features().try_for_each(|(area, features)| {
        let (area, features) = (plain_text(area), plain_text(features));
        rows.add(insert(&Key { area }, &Row { features }, view.now))
    })
}
