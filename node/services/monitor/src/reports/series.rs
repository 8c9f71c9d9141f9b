//! The Prometheus series that have labels, such as those of each table.

use node_api::{Lack, Series, TabletsLacking};

use super::{repairs, requests, tables};
use crate::context::MonitorContext;
use crate::health::lacking_series;
use crate::metrics::restore_check;

/// The series of request classes, of tables, of lagging backups and of overdue repairs.
pub async fn series(node: &MonitorContext) -> Vec<Series> {
    let mut series = requests::series(node);
    series.extend(tables::series(node).await);
    series.extend(restore_check::series(node));
    series.extend(repairs::series(node));
    series
}

/// A series of each kind, for the reference page of metrics: an idle node has only some of them.
pub fn example_series(node: &MonitorContext) -> Vec<Series> {
    let mut series = requests::series(node);
    series.push(tables::TableStats::default().series("", ""));
    series.push(restore_check::lag_series("", "", false, 0));
    series.push(repairs::overdue_series("", "", "", 0));
    series.push(lacking_series(TabletsLacking {
        keyspace: String::new(),
        table: String::new(),
        lacks: Lack::Replica,
        data_center: None,
        tablets: 0,
        of_tablets: 0,
        seconds: 0,
        since: 0,
    }));
    series
}
