//! What a loss of rows on a standby does to the state of a table.

use cql_schema::{Standby, StandbyState, Table};
use cql_types::{Uuid, WriteTime};
use system_tables::system::messina_standby_tables as standbys;
use system_tables::{Change, Group0};

use crate::cdc_rows::version_rows;
use crate::view_builds::ViewRebuild;

/// Has the follower copy a followed table again, or stops a writable one, because it may have lost rows.
/// `at` is the time of its new `version`.
///
/// A copy fences no write off: the writers stay the same, and its end empties the views.
pub fn standby_loss_rows(table: &Table, version: Uuid, at: WriteTime) -> Change<Group0> {
    let key = standbys::Key {
        table_id: table.id.0,
    };
    let cause = Standby::cause_of("a recovery of the standby may have lost rows", at);
    let mut rows = standbys::set_cause(&key, &cause, at).and(version_rows(table, version, at));
    if table.is_being_copied() {
        return rows;
    }
    // An application may use a writable table by now, and must keep its views and its feed.
    if table.standby().is_some_and(Standby::notes_others) {
        rows.add(standbys::set_state(&key, StandbyState::Stopped.name(), at));
        rows.add(standbys::set_since(&key, at.0, at));
        // Its position is still open, and other writers note nothing from now on.
        rows.add(standbys::set_fenced_at(&key, at.0, at));
    } else {
        rows.add(standbys::set_state(&key, StandbyState::Copying.name(), at));
        rows.add(standbys::set_since(&key, at.0, at));
        for view in table.views() {
            rows.add(ViewRebuild::rows(*view, at));
        }
    }
    rows
}
