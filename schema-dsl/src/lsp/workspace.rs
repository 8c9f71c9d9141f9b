//! Which files are one schema, and their texts: the editor's where it has them open, else those on disk.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use gen_lsp_types::{Location, Uri};
use url::Url;

use super::positions;
use crate::diagnostic::Diagnostic;
use crate::model::Model;
use crate::source::{self, FileId, Sources, Span};

/// A document that the editor has open.
pub(super) struct Buffer {
    pub(super) version: i32,
    pub(super) text: String,
}

/// The files that are checked together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Schema {
    /// Those of a directory that the editor's settings name, and of all below it.
    Tree(PathBuf),
    /// Those of one directory. Not those below, because the directory may be all of a user's home.
    Directory(PathBuf),
    /// A document that is no file, as a new one before it is saved.
    Document(String),
}

#[derive(Default)]
pub(super) struct Workspace {
    /// By URI as the editor spells it, which is how it wants it back.
    pub(super) buffers: BTreeMap<String, Buffer>,
    /// The directories of [`Schema::Tree`].
    pub(super) trees: Vec<PathBuf>,
}

/// A compiled schema. Its files are named by their URIs.
pub(super) struct Analysis {
    pub(super) sources: Sources,
    pub(super) model: Model,
    pub(super) diagnostics: Vec<Diagnostic>,
}

pub(super) fn path_of(uri: &str) -> Option<PathBuf> {
    let url = Url::parse(uri).ok().filter(|url| url.scheme() == "file")?;
    url.to_file_path().ok()
}

impl Workspace {
    pub(super) fn schema_of(&self, uri: &str) -> Schema {
        let path = path_of(uri);
        let Some(directory) = path.as_deref().and_then(Path::parent) else {
            return Schema::Document(uri.to_owned());
        };
        match self.trees.iter().find(|tree| directory.starts_with(tree)) {
            Some(tree) => Schema::Tree(tree.clone()),
            None => Schema::Directory(directory.to_owned()),
        }
    }

    /// Those of which a file is open.
    pub(super) fn open_schemas(&self) -> BTreeSet<Schema> {
        self.buffers.keys().map(|uri| self.schema_of(uri)).collect()
    }

    pub(super) fn analyze(&self, schema: &Schema) -> Analysis {
        // A directory that cannot be listed is most often one that the first save will create.
        let on_disk = match schema {
            Schema::Tree(tree) => source::tables_under(tree).unwrap_or_default(),
            Schema::Directory(directory) => {
                let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
                let paths = entries.map(|entry| entry.path());
                paths
                    .filter(|path| source::is_tables(path) && path.is_file())
                    .collect()
            }
            Schema::Document(_) => Vec::new(),
        };
        // In the order of `check`, so that both call the same one of two declarations the first.
        let mut files: BTreeMap<PathBuf, _> =
            on_disk.into_iter().map(|path| (path, None)).collect();
        for (uri, buffer) in &self.buffers {
            if self.schema_of(uri) == *schema {
                files.insert(path_of(uri).unwrap_or_default(), Some((uri, buffer)));
            }
        }
        let mut sources = Sources::new();
        let mut diagnostics = Vec::new();
        for (path, open) in files {
            if let Some((uri, buffer)) = open {
                sources.add(uri, positions::aligned(&buffer.text));
            } else if let Ok(url) = Url::from_file_path(&path) {
                match source::read(&path) {
                    Ok(file) => _ = sources.add(url, file.text),
                    Err(problem) => {
                        diagnostics.push(source::unreadable(sources.add(url, ""), problem))
                    }
                }
            }
        }
        let (model, found) = crate::compile(&sources);
        diagnostics.extend(found);
        Analysis {
            sources,
            model,
            diagnostics,
        }
    }
}

impl Analysis {
    pub(super) fn file(&self, uri: &str) -> Option<(FileId, &source::SourceFile)> {
        self.sources.iter().find(|(_, file)| file.name == uri)
    }

    pub(super) fn location(&self, span: Span) -> Option<Location> {
        let file = self.sources.get(span.file)?;
        Some(Location::new(
            Uri(file.name.clone()),
            positions::range(file, span),
        ))
    }
}
