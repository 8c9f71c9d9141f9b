//! The dialogue with the editor: the life cycle, open documents, and which request goes to which feature.

use std::collections::{BTreeMap, BTreeSet};

use gen_lsp_types::{
    DidChangeTextDocumentParams, DidCloseTextDocumentParams, DidOpenTextDocumentParams,
    PublishDiagnosticsParams, TextDocumentContentChangeEvent as ContentChange,
    TextDocumentPositionParams, Uri,
};
use lsp_server::{ErrorCode, Message, Notification, Request, Response};
use serde_json::{Value, from_value, json};

use super::features::{self, Cursor};
use super::workspace::{Buffer, Schema, Workspace, path_of};

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    New,
    Running,
    ShutDown,
}

/// Why a request has no result.
struct Failure(ErrorCode, String);

impl From<serde_json::Error> for Failure {
    fn from(error: serde_json::Error) -> Self {
        Self(
            ErrorCode::InvalidParams,
            format!("invalid parameters: {error}"),
        )
    }
}

#[derive(Default)]
pub(super) struct Server {
    phase: Phase,
    workspace: Workspace,
    /// Whether the editor can be asked to report changes of files.
    can_watch: bool,
    /// The files for which the editor shows diagnostics, which it does until it is told otherwise.
    marked: BTreeMap<Schema, BTreeSet<String>>,
}

impl Server {
    pub(super) fn is_shut_down(&self) -> bool {
        self.phase == Phase::ShutDown
    }

    /// What to send in return.
    pub(super) fn handle(&mut self, message: Message) -> Vec<Message> {
        match message {
            Message::Request(Request { id, method, params }) => {
                vec![Message::Response(match self.request(&method, params) {
                    Ok(result) => Response::new_ok(id, result),
                    Err(Failure(code, message)) => Response::new_err(id, code as i32, message),
                })]
            }
            Message::Notification(Notification { method, params })
                if self.phase == Phase::Running =>
            {
                self.notification(&method, params)
                    .unwrap_or_else(|Failure(_, cause)| {
                        let error = json!({ "type": 1, "message": format!("{method}: {cause}") });
                        vec![Notification::new("window/logMessage".to_owned(), error).into()]
                    })
            }
            Message::Notification(_) | Message::Response(_) => Vec::new(),
        }
    }

    fn request(&mut self, method: &str, params: Value) -> Result<Value, Failure> {
        let refuse = |code, why: &str| Err(Failure(code, format!("{method}: {why}")));
        match (self.phase, method) {
            (Phase::New, "initialize") => self.initialize(&params),
            (Phase::New, _) => refuse(ErrorCode::ServerNotInitialized, "send `initialize` first"),
            (Phase::ShutDown, _) => refuse(ErrorCode::InvalidRequest, "the server is shut down"),
            (Phase::Running, "initialize") => {
                refuse(ErrorCode::InvalidRequest, "it was sent before")
            }
            (Phase::Running, "shutdown") => {
                self.phase = Phase::ShutDown;
                Ok(Value::Null)
            }
            (Phase::Running, "textDocument/formatting") => {
                let uri: Uri = from_value(
                    params
                        .pointer("/textDocument/uri")
                        .cloned()
                        .unwrap_or_default(),
                )?;
                Ok(json!(
                    self.workspace
                        .buffers
                        .get(&uri.0)
                        .and_then(|buffer| features::format(&buffer.text))
                ))
            }
            (Phase::Running, "textDocument/completion") => {
                self.at(params, |cursor| json!(cursor.completion()))
            }
            (Phase::Running, "textDocument/hover") => {
                self.at(params, |cursor| json!(cursor.hover()))
            }
            (Phase::Running, "textDocument/definition") => {
                self.at(params, |cursor| json!(cursor.definition()))
            }
            (Phase::Running, _) => refuse(ErrorCode::MethodNotFound, "not supported"),
        }
    }

    /// Only the fields that matter are read, so that an editor's extension of another one cannot fail the start.
    fn initialize(&mut self, params: &Value) -> Result<Value, Failure> {
        let field = |pointer| params.pointer(pointer).filter(|value| !value.is_null());
        let roots = ["/workspaceFolders/0/uri", "/rootUri"]
            .into_iter()
            .filter_map(field);
        let root = roots.filter_map(Value::as_str).find_map(path_of);
        let root = root
            .or_else(|| std::env::current_dir().ok())
            .unwrap_or_default();
        let schemas = field("/initializationOptions/schemas").cloned();
        let schemas: Vec<String> = schemas.map(from_value).transpose()?.unwrap_or_default();
        self.workspace.trees = schemas.iter().map(|path| root.join(path)).collect();
        self.can_watch = field("/capabilities/workspace/didChangeWatchedFiles/dynamicRegistration")
            == Some(&json!(true));
        self.phase = Phase::Running;
        Ok(json!({
            "serverInfo": { "name": "schema-dsl", "version": env!("CARGO_PKG_VERSION") },
            "capabilities": {
                "positionEncoding": "utf-16",
                // 1: each change has the whole text.
                "textDocumentSync": { "openClose": true, "change": 1, "save": true },
                "documentFormattingProvider": true,
                "completionProvider": { "triggerCharacters": [".", "<", "@", "("] },
                "hoverProvider": true,
                "definitionProvider": true,
            },
        }))
    }

    fn at(&self, params: Value, answer: fn(&Cursor<'_>) -> Value) -> Result<Value, Failure> {
        let TextDocumentPositionParams {
            text_document,
            position,
        } = from_value(params)?;
        let uri = text_document.uri.0;
        let analysis = self.workspace.analyze(&self.workspace.schema_of(&uri));
        Ok(Cursor::new(&analysis, &uri, position)
            .as_ref()
            .map_or(Value::Null, answer))
    }

    fn notification(&mut self, method: &str, params: Value) -> Result<Vec<Message>, Failure> {
        let buffers = &mut self.workspace.buffers;
        let changed = match method {
            "initialized" if self.can_watch => {
                let watch = json!({ "registrations": [{
                    "id": "tables",
                    "method": "workspace/didChangeWatchedFiles",
                    "registerOptions": { "watchers": [{ "globPattern": "**/*.tables" }] },
                }] });
                return Ok(vec![
                    Request::new(1.into(), "client/registerCapability".to_owned(), watch).into(),
                ]);
            }
            "textDocument/didOpen" => {
                let document = from_value::<DidOpenTextDocumentParams>(params)?.text_document;
                buffers.insert(
                    document.uri.0.clone(),
                    Buffer {
                        version: document.version,
                        text: document.text,
                    },
                );
                document.uri
            }
            "textDocument/didChange" => {
                let DidChangeTextDocumentParams {
                    text_document,
                    content_changes,
                } = from_value(params)?;
                let uri = text_document.text_document_identifier.uri;
                for change in content_changes {
                    let ContentChange::TextDocumentContentChangeWholeDocument(whole) = change
                    else {
                        return Err(Failure(
                            ErrorCode::InvalidParams,
                            "send the whole text, not a range".to_owned(),
                        ));
                    };
                    buffers.insert(
                        uri.0.clone(),
                        Buffer {
                            version: text_document.version,
                            text: whole.text,
                        },
                    );
                }
                uri
            }
            "textDocument/didClose" => {
                let uri = from_value::<DidCloseTextDocumentParams>(params)?
                    .text_document
                    .uri;
                buffers.remove(&uri.0);
                uri
            }
            "textDocument/didSave" | "workspace/didChangeWatchedFiles" => {
                let schemas = self.workspace.open_schemas().into_iter();
                return Ok(schemas.flat_map(|schema| self.publish(schema)).collect());
            }
            _ => return Ok(Vec::new()),
        };
        Ok(self.publish(self.workspace.schema_of(&changed.0)))
    }

    /// The diagnostics of all files of a schema; none any more once its last file is closed.
    fn publish(&mut self, schema: Schema) -> Vec<Message> {
        let mut files = BTreeMap::new();
        if self.workspace.open_schemas().contains(&schema) {
            files = features::diagnostics(&self.workspace.analyze(&schema));
            files
                .retain(|uri, found| !found.is_empty() || self.workspace.buffers.contains_key(uri));
        }
        let marked = self.marked.remove(&schema).unwrap_or_default();
        // First, because a file has another spelling of its URI while it is open, and the editor may equate the two.
        let cleared = marked.into_iter().filter(|uri| !files.contains_key(uri));
        let cleared: Vec<_> = cleared.map(|uri| (uri, Vec::new())).collect();
        if !files.is_empty() {
            self.marked.insert(schema, files.keys().cloned().collect());
        }
        let all = cleared.into_iter().chain(files).map(|(uri, diagnostics)| {
            let version = self
                .workspace
                .buffers
                .get(&uri)
                .map(|buffer| buffer.version);
            let params = PublishDiagnosticsParams {
                uri: Uri(uri),
                version,
                diagnostics,
            };
            Notification::new("textDocument/publishDiagnostics".to_owned(), params).into()
        });
        all.collect()
    }
}
