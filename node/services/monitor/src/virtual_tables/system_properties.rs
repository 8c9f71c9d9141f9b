//! `system_views.system_properties`, under Java's and Cassandra's names where they have one.

use std::env;

use system_tables::system_views::system_properties::{Key, Row, insert};

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let properties = [
        (
            "cassandra.storagedir",
            view.config.options.workdir.display().to_string(),
        ),
        ("messina.commit", view.node.program.commit.to_owned()),
        ("messina.pid", std::process::id().to_string()),
        ("messina.version", view.node.program.version.to_owned()),
        ("os.arch", env::consts::ARCH.to_owned()),
        ("os.name", env::consts::OS.to_owned()),
    ];
    let directory = env::current_dir().map(|path| ("user.dir", path.display().to_string()));
    for (name, value) in properties.into_iter().chain(directory) {
        rows.add(insert(&Key { name: name.into() }, &Row { value }, view.now))?;
    }
    Ok(())
}
