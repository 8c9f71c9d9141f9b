//! Random pairs of schemas: whatever `plan` accepts applies, and leaves what the newer files would have created.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use schema_dsl::breaking::{self, Category};
use schema_dsl::diagnostic::has_errors;
use schema_dsl::plan::Step;
use schema_dsl::{Sources, compile, import};

use crate::cluster::{Cluster, model, shown};

const GENES: usize = 96;

/// Each choice of a schema reads one number, always the same one, so that a few other numbers make a similar schema.
struct Genes<'a>(std::slice::Iter<'a, u8>);

impl Genes<'_> {
    fn pick<'t>(&mut self, choices: &[&'t str]) -> &'t str {
        let gene = self.0.next().expect("there is a gene for each choice");
        choices
            .iter()
            .cycle()
            .nth(usize::from(*gene))
            .expect("there are choices")
    }

    fn one_in(&mut self, count: u8) -> bool {
        self.0
            .next()
            .expect("there is a gene for each choice")
            .is_multiple_of(count)
    }

    /// A name with its attribute. Each of the two says that it was the other.
    fn name(&mut self, stem: &str) -> (String, String) {
        let (own, other) = if self.one_in(3) { ("", "2") } else { ("2", "") };
        (
            format!("{stem}{own}"),
            format!(" @renamed_from({stem}{other})"),
        )
    }
}

fn table(genes: &mut Genes<'_>, stem: &str, has_type: bool, has_function: bool) -> String {
    let (name, former) = genes.name(stem);
    let is_strong = !genes.one_in(2);
    let ttl = genes.pick(&["", "", "", "default_ttl = 1d, "]);
    let grace = genes.pick(&["10d", "10d", "1h", "0s"]);
    let cdc = genes.pick(&["false", "true", "{ enabled = true, ttl = 60 }"]);
    let purge = genes.pick(&[
        "repair",
        "disabled",
        if is_strong { "repair" } else { "timeout" },
    ]);
    let mode = if is_strong { "full" } else { "off" };
    let key = genes.pick(&["c", "c", "seq"]);
    let mut lines = vec![
        format!(
            "table k.{name}{former}{} {{",
            genes.pick(&["", " @security_label(\"pii\")"])
        ),
        format!(
            "options {{ {ttl}gc_grace = {grace}, cdc = {cdc}, tombstone_gc = {{ mode = {purge} }}, transactional_mode = {mode} }}"
        ),
        format!("partition p int\nclustering {key} int"),
    ];
    let udf = if has_function { " @mask(hide)" } else { "" };
    let attributes: [&[&str]; 3] = [
        &["", " @mask_null", udf, " @check(\"LENGTH() < 9\")"],
        &[
            "",
            " @ttl",
            " @comment(\"Count.\")",
            " @check(\"NOT NULL\")",
        ],
        &["", " @ttl"],
    ];
    let mut columns = vec![key.to_owned()];
    for ((stem, ty), attributes) in [("a", "text"), ("b", "int"), ("d", "timestamp")]
        .into_iter()
        .zip(attributes)
    {
        let ((name, former), attribute) = (genes.name(stem), genes.pick(attributes));
        let is_second_ttl = attribute == " @ttl" && lines.iter().any(|line| line.contains("@ttl"));
        let attribute = if is_second_ttl { "" } else { attribute };
        if !genes.one_in(4) {
            lines.push(format!("column {name} {ty}?{former}{attribute}"));
            columns.push(name);
        }
    }
    let of_type = if has_type {
        "column u frozen<point>?"
    } else {
        ""
    };
    let other = genes.pick(&["", "", "static s int?", "column s set<int>", of_type]);
    lines.push(other.to_owned());
    let columns = Vec::from_iter(columns.iter().map(String::as_str));
    let unique = if is_strong && ttl.is_empty() {
        "unique"
    } else {
        "local"
    };
    for number in 1..=2 {
        let (column, kind) = (
            genes.pick(&columns),
            genes.pick(&["", "using sai", unique, unique]),
        );
        // The two tables compete for one name.
        let index = genes.pick(&["shared", stem, stem, stem]);
        if genes.one_in(2) {
            lines.push(format!("index {index}_{number} on {column} {kind}"));
        }
    }
    lines.push("}".to_owned());
    let (view, by) = (genes.pick(&["v", stem, stem]), genes.pick(&columns));
    let all = genes.pick(&[
        "",
        if other.starts_with("static") {
            ""
        } else {
            "column *"
        },
    ]);
    let rest = if by == key {
        String::new()
    } else {
        format!("clustering {key}")
    };
    let condition = genes
        .pick(&["", "where \"p > 1\"", &format!("where \"{key} IN (1, 2)\"")])
        .to_owned();
    let options = genes.pick(&[
        "",
        if is_strong {
            ""
        } else {
            "options { synchronous_updates = false }"
        },
    ]);
    if genes.one_in(2) && grace != "0s" {
        lines.push(format!("view k.by_{view} of {name} {{\npartition {by}\nclustering p\n{rest}\n{all}\n{condition}\n{options}\n}}"));
    }
    if genes.one_in(8) {
        String::new()
    } else {
        lines.join("\n")
    }
}

fn files(genes: &[u8]) -> String {
    let genes = &mut Genes(genes.iter());
    let replication = genes.pick(&["1", "2", "{ class = NetworkTopologyStrategy, east = 3 }"]);
    let ty = genes.pick(&[
        "",
        "type k.point { x int? }",
        "type k.point { x int?, y int? }",
        "type k.point { left int?, y int? }",
    ]);
    let body = genes.pick(&["", "a", "null"]);
    let function = if body.is_empty() {
        String::new()
    } else {
        format!("function k.hide(a text) returns text {{ body = $$return {body};$$ }}")
    };
    let tables = ["t", "w"]
        .map(|stem| table(genes, stem, !ty.is_empty(), !body.is_empty()))
        .join("\n");
    // This table competes with the views for a name.
    let rival = if tables.contains("k.by_v ") {
        ""
    } else {
        genes.pick(&["", "table k.by_v {\npartition p int\n}"])
    };
    // Files without functions would leave those of the cluster alone.
    let kept = "function k.same(a int) returns int { body = $$return a;$$ }";
    format!(
        "keyspace k {{ replication = {replication} }}\n{ty}\n{kept}\n{function}\n{tables}\n{rival}\n"
    )
}

/// None if the checker or the server refuses the files even for a new keyspace.
fn created(files: &str) -> Option<Cluster> {
    let mut sources = Sources::new();
    sources.add("a.tables", files);
    (!has_errors(&compile(&sources).1)).then(|| Cluster::created(files).ok())?
}

/// The lines of `import`, whose order shows the order of creation.
fn lines(cluster: &Cluster) -> Vec<String> {
    let mut schema = cluster.live().schema;
    import::simplify(&mut schema);
    let mut lines = Vec::from_iter(import::write(&schema).lines().map(str::to_owned));
    lines.sort();
    lines
}

#[derive(Debug, Default)]
struct Coverage {
    applied: u32,
    waits: u32,
    rebuilds: u32,
    renames: u32,
}

/// Goes from one version to the next, unless a difference is impossible in place.
fn advance(cluster: &mut Cluster, old: &str, new: &str, coverage: &mut Coverage) -> bool {
    let Some(fresh) = created(new) else {
        return false;
    };
    let plan = cluster.plan(new);
    let context = format!("{old}\n----\n{new}\n----\n{}", shown(&plan, new));
    let findings = breaking::compare(&model(old), &model(new), Category::Doc);
    let is_marked = plan.steps.iter().any(Step::is_destructive) || !plan.obstacles.is_empty();
    assert!(!is_marked || !findings.is_empty(), "{context}");
    // Files that fit a new keyspace are refused only for what the cluster remembers.
    let is_history = |message: &str| message.starts_with("Cannot re-add");
    assert!(
        !plan.obstacles.is_empty() || plan.refusals.iter().all(|one| is_history(&one.message)),
        "{context}"
    );
    if !plan.is_possible() {
        return false;
    }
    let before = cluster.schema.clone();
    cluster.apply(&plan);
    assert!(cluster.plan(new).is_empty(), "{context}");
    assert_eq!(lines(cluster), lines(&fresh), "{context}");
    // A table that the files keep, under whichever name, keeps its rows.
    for names in [["t", "t2"], ["w", "w2"]] {
        let [was, is] = [&before, &cluster.schema].map(|schema| {
            names
                .iter()
                .find_map(|name| Some(schema.table("k", name)?.id))
        });
        assert!(was.zip(is).is_none_or(|(was, is)| was == is), "{context}");
    }
    let text = plan.to_string();
    coverage.applied += 1;
    coverage.waits += u32::from(plan.parts.len() > 1);
    coverage.rebuilds += u32::from(text.contains("DESTRUCTIVE: Cannot"));
    coverage.renames += u32::from(text.contains("RENAME TO"));
    true
}

#[test]
fn whatever_a_plan_accepts_applies_and_leaves_no_difference() {
    // `PROPTEST_CASES` asks for more.
    let config = Config {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        max_shrink_iters: 0,
        ..Config::default()
    };
    let edits = prop::collection::vec((0..GENES, any::<u8>()), 1..40);
    let history = (
        prop::collection::vec(any::<u8>(), GENES),
        prop::collection::vec(edits, 4),
    );
    let coverage = std::cell::RefCell::new(Coverage::default());
    let result = TestRunner::new(config).run(&history, |(mut genes, versions)| {
        let mut old = files(&genes);
        let Some(mut cluster) = created(&old) else {
            return Ok(());
        };
        for edits in versions {
            let mut next = genes.clone();
            for (place, gene) in edits {
                next[place] = gene;
            }
            let new = files(&next);
            if advance(&mut cluster, &old, &new, &mut coverage.borrow_mut()) {
                (genes, old) = (next, new);
            }
        }
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{error}"));
    let coverage = coverage.into_inner();
    let Coverage {
        applied,
        waits,
        rebuilds,
        renames,
    } = coverage;
    assert!(
        applied >= 200 && waits.min(rebuilds).min(renames) >= 5,
        "{coverage:?}"
    );
}
