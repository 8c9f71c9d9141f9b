//! Tries the saved schema on an empty one, by the code that a restore runs.

use node_snapshot::{Catalog, Step, keyspace_statements};

use crate::draft::first_few;
use crate::leader::Leader;

/// What each statement creates, and its text.
fn statements(catalog: &Catalog) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for (name, keyspace) in &catalog.keyspaces {
        all.extend(keyspace_statements(name, keyspace, None));
    }
    for table in &catalog.tables {
        let texts = std::iter::once(&table.create).chain(&table.annotations);
        all.extend(texts.map(|text| (format!("table {}", table.full_name()), text.clone())));
    }
    for table in &catalog.tables {
        for one in &table.dependents {
            all.push((
                format!("{}.{}", table.keyspace, one.name),
                one.create.clone(),
            ));
        }
    }
    all
}

/// Returns a warning if a restore could not create something. The rows are saved all the same.
pub(crate) async fn check_schema(leader: &Leader<'_>, catalog: &Catalog) -> Option<String> {
    let (subjects, statements): (Vec<String>, Vec<String>) =
        statements(catalog).into_iter().unzip();
    let step = Step::Plan {
        statements,
        is_from_scratch: true,
    };
    let trying = leader.call_step::<Vec<Option<String>>>(leader.node.own_host(), &step);
    let errors = match trying.await {
        Ok(errors) => errors,
        Err(why) => return Some(format!("the saved schema was not checked ({why})")),
    };
    let both = subjects.into_iter().zip(errors);
    let failures = both.filter_map(|(subject, why)| Some(format!("{subject} ({})", why?)));
    let failures = first_few(failures, ", ");
    (!failures.is_empty()).then(|| format!("a restore cannot create {failures}"))
}
