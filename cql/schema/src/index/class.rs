//! The classes of indexes, and the options that each takes.

use cql_types::CqlType;

use crate::column::{Column, ColumnKind};
use crate::error::SchemaError;
use crate::index::analysis::{Analysis, Case, Language, Tokenizer};
use crate::index::vector::{self, VectorIndex};
use crate::options::OptionMap;

const SASI_PACKAGE: &str = "org.apache.cassandra.index.sasi.";
const SAI_CLASS: &str = "org.apache.cassandra.index.sai.StorageAttachedIndex";
const SASI_CLASS: &str = "org.apache.cassandra.index.sasi.SASIIndex";

/// The class of a plain `CREATE INDEX`, which is not stored.
pub(crate) const LEGACY_CLASS: &str = "legacy_local_table";

const CASE_SENSITIVE: &str = "case_sensitive";
const SAI_TEXT_OPTIONS: [&str; 3] = [CASE_SENSITIVE, "normalize", "ascii"];
const SASI_OPTIONS: [&str; 14] = [
    "mode",
    "analyzed",
    "analyzer_class",
    "is_literal",
    "max_compaction_flush_memory_in_mb",
    "case_sensitive",
    "normalize_lowercase",
    "normalize_uppercase",
    "delimiter",
    "tokenization_enable_stemming",
    "tokenization_skip_stop_words",
    "tokenization_locale",
    "tokenization_normalize_lowercase",
    "tokenization_normalize_uppercase",
];

/// The class of an index, which decides what its options and `LIKE` mean.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IndexClass {
    /// `CREATE INDEX` without a class.
    Plain,
    /// `CREATE INDEX ON t ((partition key), column)`.
    Local,
    /// A storage-attached index.
    Sai,
    /// A SASI index.
    Sasi(SasiMode),
    /// A storage-attached index on a vector, for `ANN OF`.
    Vector(VectorIndex),
}

/// The `mode` of a SASI index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SasiMode {
    /// Equality, ranges and prefixes.
    Prefix,
    /// Also suffixes and substrings.
    Contains,
    /// Equality and ranges of values that are not text.
    Sparse,
}

/// Reads a custom class and its options. `term` is the type of the indexed values.
pub(super) fn read(
    class: &str,
    options: &OptionMap,
    column: &Column,
    term: Option<&CqlType>,
    warnings: &mut Vec<String>,
) -> Result<(IndexClass, Analysis), SchemaError> {
    let is_sai = ["sai", "StorageAttachedIndex", SAI_CLASS]
        .iter()
        .any(|name| class.eq_ignore_ascii_case(name));
    if class == "vector_index" || (is_sai && matches!(column.ty, CqlType::Vector { .. })) {
        let index = VectorIndex::read(options, column, warnings)?;
        return Ok((IndexClass::Vector(index), Analysis::default()));
    }
    let is_text = matches!(term, Some(CqlType::Text | CqlType::Ascii));
    if is_sai {
        Ok((IndexClass::Sai, sai(options, column, is_text)?))
    } else if class == SASI_CLASS {
        sasi(options, column, is_text, warnings)
    } else {
        Err(
            SchemaError::config(format!("Unable to find custom indexer class '{class}'"))
                .at(class)
                .one_of(
                    class,
                    ["sai", "StorageAttachedIndex", SASI_CLASS, LEGACY_CLASS],
                ),
        )
    }
}

/// A boolean option of SAI.
fn strict_flag(options: &OptionMap, name: &str) -> Result<Option<bool>, SchemaError> {
    let parse = |text: &String| {
        text.to_ascii_lowercase().parse().map_err(|_| {
            SchemaError::invalid(format!("Illegal value for boolean option '{name}': {text}"))
                .at(name)
        })
    };
    options.get(name).map(parse).transpose()
}

/// Reads the options of a unique index on `columns`.
pub(super) fn unique(options: &OptionMap, columns: &[&Column]) -> Result<Analysis, SchemaError> {
    if let Some(name) = options.keys().find(|name| *name != CASE_SENSITIVE) {
        return Err(
            SchemaError::invalid(format!("A unique index has no option {name}"))
                .at(name)
                .help(format!("its only option is {CASE_SENSITIVE}")),
        );
    }
    if !options.is_empty() && !columns.iter().any(|column| column.can_ignore_case()) {
        return Err(SchemaError::invalid(format!(
            "{CASE_SENSITIVE} needs a text or ascii column outside the primary key"
        ))
        .at(CASE_SENSITIVE)
        .help("the columns of the primary key always keep their case; remove the option"));
    }
    Ok(Analysis {
        case: match strict_flag(options, CASE_SENSITIVE)? {
            Some(false) => Case::Folded,
            Some(true) | None => Case::Keep,
        },
        ..Analysis::default()
    })
}

fn sai(options: &OptionMap, column: &Column, is_text: bool) -> Result<Analysis, SchemaError> {
    if let Some(name) = options
        .keys()
        .find(|name| !SAI_TEXT_OPTIONS.contains(&name.as_str()))
    {
        return Err(if vector::OPTIONS.contains(&name.as_str()) {
            SchemaError::invalid(format!("{name} is only valid for an index on a vector")).at(name)
        } else {
            SchemaError::config(format!(
                "Properties specified [{name}] are not understood by StorageAttachedIndex"
            ))
            .at(name)
            .one_of(name, SAI_TEXT_OPTIONS)
        });
    }
    if !options.is_empty() && column.is_key() {
        return Err(SchemaError::invalid(
            "Cannot specify index analysis options on primary key columns",
        )
        .at(&column.name));
    }
    if !options.is_empty() && !is_text {
        return Err(
            SchemaError::invalid(format!("CQL type {} cannot be analyzed.", column.ty))
                .at(&column.name),
        );
    }
    Ok(Analysis {
        case: match strict_flag(options, CASE_SENSITIVE)? {
            Some(false) => Case::Lower,
            Some(true) | None => Case::Keep,
        },
        normalizes: strict_flag(options, "normalize")? == Some(true),
        folds_to_ascii: strict_flag(options, "ascii")? == Some(true),
        ..Analysis::default()
    })
}

/// A boolean option of SASI, which takes any other word for false.
fn flag(options: &OptionMap, name: &str) -> Option<bool> {
    options
        .get(name)
        .map(|text| text.eq_ignore_ascii_case("true"))
}

fn sasi(
    options: &OptionMap,
    column: &Column,
    is_text: bool,
    warnings: &mut Vec<String>,
) -> Result<(IndexClass, Analysis), SchemaError> {
    let refuse = |why: &str| {
        Err(SchemaError::config(why)
            .at(&column.name)
            .help("use an index USING 'sai'"))
    };
    if column.ty.is_multi_cell() {
        return refuse("complex columns are not yet supported by SASI");
    }
    if column.kind == ColumnKind::PartitionKey {
        return refuse("partition key columns are not yet supported by SASI");
    }
    let mode = match options
        .get("mode")
        .map(|mode| mode.to_ascii_uppercase())
        .as_deref()
    {
        None | Some("PREFIX") => SasiMode::Prefix,
        Some("CONTAINS") => SasiMode::Contains,
        Some("SPARSE") => SasiMode::Sparse,
        Some(other) => {
            return Err(
                SchemaError::config(format!("Incorrect index mode: {other}"))
                    .one_of(other, ["PREFIX", "CONTAINS", "SPARSE"]),
            );
        }
    };
    let analyzer = options.get("analyzer_class").map(String::as_str);
    let is_analyzed = analyzer.is_some() || flag(options, "analyzed") == Some(true);
    if mode == SasiMode::Sparse && (is_text || is_analyzed) {
        return refuse("SPARSE mode is only supported on non-literal columns, without an analyzer");
    }
    for name in options
        .keys()
        .filter(|name| !SASI_OPTIONS.contains(&name.as_str()))
    {
        warnings.push(format!(
            "the index option '{name}' is unknown and has no effect"
        ));
    }
    let analysis = match analyzer {
        Some(class) => sasi_analysis(class, options, is_text)?,
        None if is_analyzed && is_text => standard_analysis(options)?,
        None => Analysis::default(),
    };
    Ok((IndexClass::Sasi(mode), analysis))
}

fn sasi_analysis(class: &str, options: &OptionMap, is_text: bool) -> Result<Analysis, SchemaError> {
    const ANALYZERS: [&str; 4] = [
        "NoOpAnalyzer",
        "NonTokenizingAnalyzer",
        "DelimiterAnalyzer",
        "StandardAnalyzer",
    ];
    let name = class
        .strip_prefix(SASI_PACKAGE)
        .and_then(|name| name.strip_prefix("analyzer."));
    match name.filter(|name| ANALYZERS.contains(name)) {
        None => Err(SchemaError::config(format!(
            "Invalid analyzer class option specified [{class}]"
        ))
        .at(class)
        .help(format!(
            "write {SASI_PACKAGE}analyzer. followed by one of {}",
            ANALYZERS.join(", ")
        ))),
        Some("NoOpAnalyzer") => Ok(Analysis::default()),
        Some(name) if !is_text => {
            Err(SchemaError::config(format!("{name} only supports text columns")).at(class))
        }
        Some("NonTokenizingAnalyzer") => {
            let [lower, upper] =
                ["normalize_lowercase", "normalize_uppercase"].map(|name| flag(options, name));
            let case = match (flag(options, "case_sensitive"), lower, upper) {
                (Some(_), Some(_), _) | (Some(_), _, Some(_)) => {
                    return Err(SchemaError::config(
                        "case_sensitive option cannot be specified together with either normalize_lowercase or normalize_uppercase",
                    ));
                }
                (_, Some(true), Some(true)) => return Err(both_cases()),
                (Some(false), ..) | (_, Some(true), _) => Case::Lower,
                (.., Some(true)) => Case::Upper,
                _ => Case::Keep,
            };
            Ok(Analysis {
                case,
                normalizes: true,
                ..Analysis::default()
            })
        }
        Some("DelimiterAnalyzer") => {
            let mut letters = options.get("delimiter").map_or(",", String::as_str).chars();
            match (letters.next(), letters.next()) {
                (Some(delimiter), None) => Ok(Analysis {
                    tokenizer: Tokenizer::Delimiter(delimiter),
                    ..Analysis::default()
                }),
                _ => Err(
                    SchemaError::config("Only single character delimiters are supported")
                        .at("delimiter"),
                ),
            }
        }
        Some(_) => standard_analysis(options),
    }
}

fn both_cases() -> SchemaError {
    SchemaError::config(
        "Options to normalize terms cannot be both uppercase and lowercase at the same time",
    )
}

fn standard_analysis(options: &OptionMap) -> Result<Analysis, SchemaError> {
    let is_on = |name| flag(options, name) == Some(true);
    let locale = options
        .get("tokenization_locale")
        .map_or("en", String::as_str);
    let code = locale.split(['_', '-']).next().unwrap_or(locale);
    let language = Language::ALL
        .into_iter()
        .find(|(known, _)| code.eq_ignore_ascii_case(known))
        .map(|(_, language)| language);
    let (stems, skips_stop_words) = (
        is_on("tokenization_enable_stemming"),
        is_on("tokenization_skip_stop_words"),
    );
    if stems && language.is_none() {
        return Err(
            SchemaError::config(format!("there is no stemmer for locale '{locale}'"))
                .at("tokenization_locale")
                .one_of(code, Language::ALL.map(|(code, _)| code)),
        );
    }
    if skips_stop_words && language != Some(Language::English) {
        return Err(
            SchemaError::config(format!("there are no stop words for locale '{locale}'"))
                .at("tokenization_locale")
                .help("use 'en', or turn tokenization_skip_stop_words off"),
        );
    }
    Ok(Analysis {
        tokenizer: Tokenizer::Words,
        normalizes: true,
        case: match (
            is_on("tokenization_normalize_lowercase"),
            is_on("tokenization_normalize_uppercase"),
        ) {
            (true, true) => return Err(both_cases()),
            (true, false) => Case::Lower,
            (false, true) => Case::Upper,
            (false, false) => Case::Keep,
        },
        skips_stop_words,
        stems: language.filter(|_| stems),
        ..Analysis::default()
    })
}
