//! The bodies of functions. The target compiles one when it prepares its `EXPLAIN`, and creates nothing.

use cql_client::{quote_identifier, quote_literal, quote_table};

use super::catalog::{Record, Scope};
use super::report::{Level, Report};
use crate::request::prepare;
use crate::table::joined;

const NOT_COMPILED: &str = "Java source compilation failed";

/// A target that prepares this compiles no bodies for the role. The driver would not pass on a warning of PREPARE.
const INVALID_BODY: &str = "EXPLAIN CREATE FUNCTION system.f(a int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return ('";

pub(super) async fn check(scope: &Scope<'_>, report: &mut Report) {
    for keyspace in scope.keyspaces {
        let of = |what| format!("the {what} of {}", quote_identifier(keyspace));
        let mut blocked = Vec::new();
        for function in report.rows(
            &of("functions"),
            scope.from.schema("functions", keyspace).await,
        ) {
            if let Some((level, text, why)) = judge(scope, &function).await {
                let (name, types) = (
                    function.qualified("function_name"),
                    function.list("argument_types").join(", "),
                );
                let why = why.map(|why| format!(": {why}")).unwrap_or_default();
                report.add(level, text, format!("{name}({types}){why}"));
                blocked.extend((level == Level::Blocked).then_some(function));
            }
        }
        for aggregate in report.rows(
            &of("aggregates"),
            scope.from.schema("aggregates", keyspace).await,
        ) {
            let called = [aggregate.text("state_func"), aggregate.text("final_func")];
            if blocked
                .iter()
                .any(|function| called.contains(&function.text("function_name")))
            {
                let text = "These aggregates name a function that Messina refuses. Create them once you have rewritten it.";
                report.add(Level::Blocked, text, aggregate.qualified("aggregate_name"));
            }
        }
    }
}

/// The finding about a function, if there is one, with the reason.
async fn judge(
    scope: &Scope<'_>,
    function: &Record,
) -> Option<(Level, &'static str, Option<String>)> {
    let rewrite = "Messina cannot run these functions. Rewrite them in the subset of Java in docs/reference/java.md.";
    let (language, keyspace) = (function.text("language"), function.text("keyspace_name"));
    if !language.eq_ignore_ascii_case("java") {
        return Some((
            Level::Blocked,
            rewrite,
            Some(format!("the language is {language}")),
        ));
    }
    let Some(to) = &scope.to else {
        let text = "Messina runs a subset of Java. To have these bodies compiled, name any node of Messina with --to.";
        return Some((Level::NotChecked, text, None));
    };
    // The keyspace must exist, but matters only for its types.
    let has_types = to
        .schema("types", keyspace)
        .await
        .is_ok_and(|types| !types.is_empty());
    let statement = explain(function, if has_types { keyspace } else { "system" });
    let Err(why) = prepare(&to.cluster.session, &statement).await else {
        let text = "The target compiles bodies only for a role that may create functions. Check again with such a role.";
        let is_skipped = prepare(&to.cluster.session, INVALID_BODY).await.is_ok();
        return is_skipped.then_some((Level::NotChecked, text, None));
    };
    let why = why.to_string();
    let may_lack_types = !has_types && function.text("body").contains("udfContext");
    // The further lines quote a statement that the user has not written.
    let reason = why.split("\\n").next().map(str::to_owned);
    Some(if why.contains(NOT_COMPILED) && !may_lack_types {
        (Level::Blocked, rewrite, reason)
    } else {
        let text = "The target could not compile these functions yet. If it lacks their user types, copy with --only schema, which reports what it refuses.";
        (Level::NotChecked, text, reason)
    })
}

fn explain(function: &Record, keyspace: &str) -> String {
    let arguments = function
        .list("argument_names")
        .into_iter()
        .zip(function.list("argument_types"));
    format!(
        "EXPLAIN CREATE FUNCTION {}({}) {} ON NULL INPUT RETURNS {} LANGUAGE java AS {}",
        quote_table(keyspace, function.text("function_name")),
        joined(arguments, ", ", |(name, ty)| format!(
            "{} {ty}",
            quote_identifier(name)
        )),
        if function.is_true("called_on_null_input") {
            "CALLED"
        } else {
            "RETURNS NULL"
        },
        function.text("return_type"),
        quote_literal(function.text("body")),
    )
}
