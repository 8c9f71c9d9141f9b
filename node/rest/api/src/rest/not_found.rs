//! Requests for what is not there: what may have been meant.

use cql_suggest::did_you_mean;
use node_env::ColdSort as _;

use super::listing;
use crate::error::ApiError;

/// Suggestions in an error: more are no help.
const SUGGESTIONS_MAX: usize = 3;

/// 404, with the paths that are close.
pub(crate) fn path(path: &str, metrics: Option<&str>) -> ApiError {
    if path.trim_end_matches('/') == "/metrics" {
        return ApiError::not_found(match metrics {
            Some(url) => format!("metrics are served on prometheus_port: {url}"),
            None => "metrics are served on a separate port, which is disabled; set prometheus_port"
                .to_owned(),
        });
    }
    let near = near(path);
    let hint = if near.is_empty() {
        "/api-doc/ lists all endpoints".to_owned()
    } else {
        format!("did you mean {}?", near.join(", "))
    };
    ApiError::not_found(format!("no endpoint at {path}; {hint}"))
}

/// 405, with the methods that there are.
pub(crate) fn method(method: &str, path: &str) -> ApiError {
    let mut methods: Vec<&str> = listing::all()
        .filter(|endpoint| matches(endpoint.path, path))
        .map(|endpoint| endpoint.method.as_str())
        .collect();
    methods.dedup();
    ApiError::wrong_method(format!(
        "{path} supports {}, not {method}",
        methods.join(" and ")
    ))
}

/// Paths of the table that may have been meant: what was asked for, with its parts corrected one by one from the left.
fn near(path: &str) -> Vec<&'static str> {
    let mut requested: Vec<&str> = parts(path).collect();
    let mut corrections = 0..requested.len();
    loop {
        // How many parts from the left are right, at best.
        let right = listing::all()
            .map(|endpoint| common_parts(endpoint.path, &requested))
            .max()
            .unwrap_or(0);
        let siblings = || {
            listing::all()
                .map(|endpoint| endpoint.path)
                .filter(|path| common_parts(path, &requested) == right)
        };
        let next_parts = siblings().filter_map(|path| parts(path).nth(right));
        let meant = requested
            .get(right)
            .and_then(|wrong| did_you_mean(wrong, next_parts));
        if let (Some(meant), Some(_)) = (meant, corrections.next()) {
            if let Some(wrong) = requested.get_mut(right) {
                *wrong = meant;
            }
            continue;
        }
        let mut found: Vec<&str> = siblings().filter(|_| right > 0).collect();
        // Right to the end: shorter paths come first, the one that was meant if it exists.
        found.cold_sort_by_key(|path| parts(path).count());
        found.dedup();
        if found
            .first()
            .is_some_and(|path| parts(path).count() == requested.len() && right == requested.len())
        {
            found.retain(|path| parts(path).count() == requested.len());
        }
        found.truncate(SUGGESTIONS_MAX);
        return found;
    }
}

fn parts(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|part| !part.is_empty())
}

fn is_variable(part: &str) -> bool {
    part.starts_with('{')
}

/// How many parts from the left a path of the table has in common with the one asked for.
fn common_parts(path: &'static str, requested: &[&str]) -> usize {
    parts(path)
        .zip(requested)
        .take_while(|(part, requested)| is_variable(part) || part == *requested)
        .count()
}

fn matches(path: &'static str, requested: &str) -> bool {
    let requested: Vec<&str> = parts(requested).collect();
    parts(path).count() == requested.len() && common_parts(path, &requested) == requested.len()
}
