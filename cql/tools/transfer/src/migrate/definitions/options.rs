//! Which options, indexes and comments of the target may differ from those of the source.

use std::collections::BTreeMap;

use schema_plan::cql;
use schema_plan::model::Index;
use schema_plan::options::{
    CdcOptions, OPTIONS, OptionSpec, OptionValue, Options, effective, is_same, without_defaults,
};
use schema_plan::plan::Product;
use xxhash_rust::xxh3::xxh3_64;

pub(super) const MODE: &str = "transactional_mode";
const COMMENT: &str = "comment";

/// A hash of each option that does not have its default, by which a change on the source is noticed.
pub(super) type Hashes = BTreeMap<String, u64>;

/// The comment and the options of a table or view.
pub(super) type With<'a> = (&'a str, &'a Options);

pub(super) fn hashes((comment, options): With<'_>) -> Hashes {
    let set = without_defaults(options).set.into_iter();
    let texts = set.map(|(spec, value)| (spec.name, cql::value(&value)));
    let comment = (!comment.is_empty()).then(|| (COMMENT, comment.to_owned()));
    texts
        .chain(comment)
        .map(|(name, text)| (name.to_owned(), xxh3_64(text.as_bytes())))
        .collect()
}

/// Whether the target lacks something that applications see. Other differences are the operator's choice.
pub(super) fn is_lacking(
    spec: &'static OptionSpec,
    ours: &OptionValue,
    theirs: &OptionValue,
    product: Product,
) -> bool {
    let cdc = |value: &OptionValue| {
        let set = vec![(spec, value.clone())];
        Options { set }.cdc()
    };
    match spec.name {
        _ if is_same(spec, ours, theirs) => false,
        "default_ttl" => true,
        "large_data_guardrails_enabled" | "per_partition_rate_limit" => {
            !is_same(spec, ours, &effective(&Options::default(), spec))
        }
        // Cassandra's option of that name is another feature.
        CdcOptions::NAME if product != Product::Cassandra => cdc(ours).is_some_and(|ours| {
            cdc(theirs).is_none_or(|theirs| {
                with_images_of(ours, theirs) != ours || theirs.keys_only && !ours.keys_only
            })
        }),
        _ => false,
    }
}

/// `cdc` without the images that `other` lacks.
fn with_images_of(cdc: CdcOptions, other: CdcOptions) -> CdcOptions {
    CdcOptions {
        preimage: std::cmp::min_by_key(cdc.preimage, other.preimage, |one| *one as u8),
        postimage: cdc.postimage && other.postimage,
        ..cdc
    }
}

/// Removes the images that the target's table lacks, and returns whether there were any.
pub(super) fn hold_back_images(wanted: &mut Options, theirs: Option<&Options>) -> bool {
    let Some(cdc) = wanted.cdc() else {
        return false;
    };
    let fewer = with_images_of(cdc, theirs.and_then(Options::cdc).unwrap_or_default());
    for (spec, value) in &mut wanted.set {
        if spec.name == CdcOptions::NAME && fewer != cdc {
            *value = OptionValue::Map(fewer.entries().collect());
        }
    }
    fewer != cdc
}

/// The target's comment and options, but the source's where it lacks them, or where the source has changed them since
/// it had the `former` ones. The mode is always the target's.
pub(super) fn merged(
    ours: With<'_>,
    theirs: With<'_>,
    former: Option<&Hashes>,
    product: Product,
) -> (String, Options) {
    let now = hashes(ours);
    let has_changed = |name: &str| former.is_some_and(|former| former.get(name) != now.get(name));
    let set = OPTIONS.iter().filter_map(|spec| {
        let is_fixed =
            spec.name == MODE || spec.name == CdcOptions::NAME && product == Product::Cassandra;
        let [our, their] = [ours.1, theirs.1].map(|options| effective(options, spec));
        let is_needed = has_changed(spec.name) || is_lacking(spec, &our, &their, product);
        let (_, chosen) = if is_needed && !is_fixed { ours } else { theirs };
        Some((spec, chosen.get(spec.name)?.clone()))
    });
    let (comment, _) = if has_changed(COMMENT) { ours } else { theirs };
    (comment.to_owned(), Options { set: set.collect() })
}

/// Whether the target's index is what the source's statement makes where `default_secondary_index` is `sai`.
pub(super) fn is_default_form(theirs: &Index, ours: &Index) -> bool {
    let class = theirs.class.clone();
    (ours.kind(), theirs.kind()) == (None, Some("sai"))
        && theirs.is_like(&Index {
            class,
            ..ours.clone()
        })
}
