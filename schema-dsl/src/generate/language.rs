//! The folder of a language: its data file and its templates.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use minijinja::syntax::SyntaxConfig;
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior, Value};
use serde::Deserialize;
use serde::de::IntoDeserializer as _;

use super::identifiers::{Package, Style};
use crate::names::{is_unprintable, printable};

const DATA_FILE: &str = "language.yaml";

/// The names and texts of the files of a folder.
type Files = &'static [(&'static str, &'static str)];

macro_rules! folder {
    ($name:literal: $($file:literal),*) => {
        ($name, &[$(($file, include_str!(concat!("../../templates/", $name, "/", $file)))),*])
    };
}

const BUILT_IN: &[(&str, Files)] = &[
    folder!("python": "language.yaml", "main.jinja", "statement.jinja", "types.jinja"),
    folder!("rust": "language.yaml", "macros.jinja", "main.jinja", "statement.jinja", "support.jinja", "types.jinja"),
    folder!("typescript": "language.yaml", "macros.jinja", "main.jinja", "statement.jinja", "types.jinja"),
    folder!("go": "codecs.jinja", "language.yaml", "macros.jinja", "main.jinja", "results.jinja", "statement.jinja", "tuples.jinja", "types.jinja"),
    folder!("java": "language.yaml", "macros.jinja", "main.jinja", "statement.jinja", "types.jinja", "wire.jinja"),
];

/// Why no code can be written in a language.
#[derive(Debug, thiserror::Error)]
pub enum LanguageError {
    /// There is no built-in language of that name.
    #[error("unknown language `{0}`; name a folder of templates instead")]
    Unknown(String),
    /// A file cannot be read.
    #[error("cannot read {}: {cause}; a folder of templates has `language.yaml` and `main.jinja`", path.display())]
    Unreadable {
        /// The file or folder.
        path: PathBuf,
        /// What the system says.
        cause: io::Error,
    },
    /// The data file is invalid.
    #[error("invalid {DATA_FILE}: {0}")]
    Data(String),
    /// The language does not allow this name for a package.
    #[error("invalid --package `{name}`: {reason}")]
    Package {
        /// The name, without control characters.
        name: String,
        /// What is wrong, and what to write.
        reason: String,
    },
    /// A template is invalid, or has called `fail`.
    #[error("{0}")]
    Template(String),
}

/// Marks the error of `fail`, whose message is for the user and needs no place in a template.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Refusal(String);

impl From<Error> for LanguageError {
    fn from(error: Error) -> Self {
        // The error of an included template is wrapped in that of the including one.
        let mut cause: &dyn std::error::Error = &error;
        while let Some(inner) = cause.source() {
            cause = inner;
        }
        Self::Template(cause.to_string())
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Data {
    naming: Naming,
    #[serde(default)]
    reserved: BTreeMap<String, BTreeSet<String>>,
    package: Option<Package>,
    escape: String,
    #[serde(default)]
    comment: Vec<(String, String)>,
    types: BTreeMap<String, BTreeMap<String, String>>,
}

/// The style of each kind of name.
#[derive(Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Naming {
    #[serde(rename = "type")]
    pub(super) ty: Style,
    pub(super) field: Style,
    pub(super) parameter: Style,
    pub(super) function: Style,
    pub(super) constant: Style,
    pub(super) value: Style,
}

/// All that the generator knows of a language.
pub struct Language {
    pub(super) naming: Naming,
    pub(super) reserved: BTreeMap<String, BTreeSet<String>>,
    package: Option<Package>,
    pub(super) templates: Environment<'static>,
    /// For each kind of type, its properties with the names of their templates.
    properties: BTreeMap<String, BTreeMap<String, String>>,
}

impl Language {
    /// The names of the built-in languages.
    pub fn names() -> impl Iterator<Item = &'static str> {
        BUILT_IN.iter().map(|(name, _)| *name)
    }

    /// One of [`Self::names`].
    ///
    /// # Errors
    /// If there is none of that name.
    pub fn built_in(name: &str) -> Result<Self, LanguageError> {
        let found = BUILT_IN.iter().find(|(known, _)| *known == name);
        let (_, files) = found.ok_or_else(|| LanguageError::Unknown(name.to_owned()))?;
        let owned = |&(name, text): &(&str, &str)| (name.to_owned(), text.to_owned());
        Self::new(files.iter().map(owned).collect())
    }

    /// The language in a folder.
    ///
    /// # Errors
    /// If a file is missing or invalid.
    pub fn load(folder: &Path) -> Result<Self, LanguageError> {
        let unreadable = |path: &Path, cause| LanguageError::Unreadable {
            path: path.to_owned(),
            cause,
        };
        let mut names = BTreeSet::from([DATA_FILE.to_owned(), "main.jinja".to_owned()]);
        for entry in fs::read_dir(folder).map_err(|cause| unreadable(folder, cause))? {
            let name = entry
                .map_err(|cause| unreadable(folder, cause))?
                .file_name();
            names.extend(
                name.into_string()
                    .ok()
                    .filter(|name| name.ends_with(".jinja")),
            );
        }
        let mut files = BTreeMap::new();
        for name in names {
            let path = folder.join(&name);
            let text = fs::read_to_string(&path).map_err(|cause| unreadable(&path, cause))?;
            files.insert(name, text);
        }
        Self::new(files)
    }

    fn new(mut files: BTreeMap<String, String>) -> Result<Self, LanguageError> {
        let data: Data = serde_saphyr::from_str(&files.remove(DATA_FILE).unwrap_or_default())
            .map_err(|error| LanguageError::Data(error.to_string()))?;
        let mut templates = environment(data.escape, data.comment)?;
        let reserved = data.reserved.iter();
        let lists = reserved.map(|(kind, words)| (kind.clone(), Value::from_iter(words.clone())));
        templates.add_global("reserved", Value::from_pairs(lists));
        for (name, text) in files {
            templates.add_template_owned(name, text)?;
        }
        let mut properties = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (kind, entries) in data.types {
            for (property, text) in entries {
                let name = format!("{DATA_FILE}, types.{kind}.{property}");
                templates.add_template_owned(name.clone(), text)?;
                properties
                    .entry(kind.clone())
                    .or_default()
                    .insert(property, name);
            }
        }
        Ok(Self {
            naming: data.naming,
            reserved: data.reserved,
            package: data.package,
            templates,
            properties,
        })
    }

    /// A language without rules for packages takes any name.
    pub(super) fn check_package(&self, name: &str) -> Result<(), LanguageError> {
        match self.package.as_ref().and_then(|rules| rules.mistake(name)) {
            Some(reason) => Err(LanguageError::Package {
                name: printable(name),
                reason,
            }),
            None => Ok(()),
        }
    }

    /// The type with the properties of its kind, and why the language cannot carry it, if so.
    pub(super) fn describe(
        &self,
        kind: &str,
        mut members: BTreeMap<String, Value>,
    ) -> Result<(Value, Option<String>), Error> {
        let lists = ["default", kind]
            .into_iter()
            .filter_map(|key| self.properties.get(key));
        let mut properties = Vec::from_iter(BTreeMap::from_iter(lists.flatten()));
        properties.sort_by_key(|(property, _)| *property != "code");
        for (property, template) in properties {
            let template = self.templates.get_template(template)?;
            let value = match template.render(Value::from_pairs(members.clone()))?.trim() {
                "true" | "True" => Value::from(true),
                "false" | "False" => Value::from(false),
                text => Value::from(text),
            };
            members.insert(property.clone(), value);
        }
        let refusal = match members.get("unsupported").filter(|why| why.is_true()) {
            Some(why) => Some(why.to_string()),
            None if members.contains_key("code") => None,
            None => Some("the language has no type for it".to_owned()),
        };
        // The types around it are described too, and may use its code.
        members
            .entry("code".to_owned())
            .or_insert_with(|| Value::from(kind));
        Ok((Value::from_pairs(members), refusal))
    }
}

fn environment(
    escape: String,
    replacements: Vec<(String, String)>,
) -> Result<Environment<'static>, Error> {
    let mut templates = Environment::new();
    let mut syntax = SyntaxConfig::builder();
    syntax
        .trim_blocks(true)
        .lstrip_blocks(true)
        .keep_trailing_newline(true);
    templates.set_syntax(syntax.build()?);
    templates.set_undefined_behavior(UndefinedBehavior::Strict);
    templates.set_auto_escape_callback(|_| AutoEscape::None);
    templates.add_filter("literal", move |text: &str| literal(text, &escape));
    templates.add_filter("comment", move |text: &str, prefix: &str| {
        comment(text, prefix, &replacements)
    });
    templates.add_filter("case", |text: &str, style: &str| {
        let invalid = |error: serde::de::value::Error| {
            Error::new(ErrorKind::InvalidOperation, error.to_string())
        };
        let style = Style::deserialize(style.into_deserializer()).map_err(invalid)?;
        Ok::<_, Error>(style.spell(text))
    });
    templates.add_function("fail", |message: String| {
        Err::<String, _>(Error::from(ErrorKind::InvalidOperation).with_source(Refusal(message)))
    });
    Ok(templates)
}

/// Go allows a byte order mark only at the beginning of a file.
const BYTE_ORDER_MARK: char = '\u{feff}';

fn literal(text: &str, escape: &str) -> String {
    let mut out = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' | '\n' | '\r' | '\t' => out.extend(c.escape_default()),
            _ if is_unprintable(c) || c == BYTE_ORDER_MARK => {
                out.push_str(&escape.replace("{}", &format!("{:04x}", u32::from(c))));
            }
            _ => out.push(c),
        }
    }
    out + "\""
}

fn comment(text: &str, prefix: &str, replacements: &[(String, String)]) -> String {
    let mut text = printable(text).replace(BYTE_ORDER_MARK, "");
    for (from, to) in replacements {
        text = text.replace(from, to);
    }
    let lines = text
        .split('\n')
        .map(|line| format!("{prefix}{line}").trim_end().to_owned());
    Vec::from_iter(lines).join("\n")
}
