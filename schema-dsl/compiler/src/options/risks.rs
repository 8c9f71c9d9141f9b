//! Which of the risks that an option declares a change of it runs.

use cql_spec::options::cdc::CdcOptions;
use cql_spec::options::{OptionSpec, Risk, When};

use super::values::OptionValue;

/// The risks of a change from one effective value to another, each with its effect.
pub(crate) fn harms(
    spec: &OptionSpec,
    was: &OptionValue,
    is: &OptionValue,
) -> Vec<(&'static Risk, String)> {
    let is_cdc = spec.name == CdcOptions::NAME;
    let harm = |risk: &'static Risk| {
        let has_readers = || was.as_cdc().enabled && is.as_cdc().enabled;
        if is_cdc && risk.key != Some("enabled") && !has_readers() {
            return None;
        }
        let [was, is] = [was, is].map(|value| setting(value, risk.key, is_cdc));
        happens(risk.when, was.as_deref(), is.as_deref())
            .then(|| (risk, risk.effect.replace("{}", &is.unwrap_or_default())))
    };
    spec.risks.iter().filter_map(harm).collect()
}

/// An option or sub-option in lower case.
fn setting(value: &OptionValue, key: Option<&str>, is_cdc: bool) -> Option<String> {
    let is_meant = |name: &str| Some(name) == key;
    let text = match value {
        _ if is_cdc => value.as_cdc().entries().find(|(name, _)| is_meant(name))?.1,
        OptionValue::Map(entries) => entries.iter().rfind(|(name, _)| is_meant(name))?.1.clone(),
        OptionValue::Number(text) | OptionValue::Text(text) => text.clone(),
        OptionValue::Boolean(on) => on.to_string(),
    };
    Some(text.trim().to_lowercase())
}

fn happens(when: When, was: Option<&str>, is: Option<&str>) -> bool {
    let number = |text: Option<&str>| text?.parse::<f64>().ok();
    match when {
        When::Falls(default) => {
            let [was, is] = [was, is].map(|text| number(text).unwrap_or(default.into()));
            is < was
        }
        When::Tightens => {
            let [was, is] = [was, is].map(|text| number(text).filter(|limit| *limit > 0.0));
            is.unwrap_or(f64::INFINITY) < was.unwrap_or(f64::INFINITY)
        }
        When::Leaves(word) => was == Some(word) && is != was,
        When::Becomes(words) => {
            let [was, is] = [was, is].map(|text| words.iter().position(|word| Some(*word) == text));
            is > was
        }
    }
}
