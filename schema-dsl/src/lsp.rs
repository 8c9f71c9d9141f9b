//! A language server for `.tables` files: diagnostics, formatting, completion, hover and go to definition.
//!
//! One thread reads a message, answers it, and reads the next. Each answer compiles the schema anew from the editor's
//! buffers and the files on disk; that takes milliseconds, and leaves nothing that could be out of date.

mod context;
mod features;
mod keywords;
mod positions;
mod server;
mod symbols;
mod workspace;

use std::io::{self, BufRead, Read as _, Write};

use lsp_server::{Message, Notification, Request};
use serde_json::json;

use crate::source::FILE_BYTES_MAX;
use server::Server;

/// Room for the largest file after JSON has escaped it.
const MESSAGE_BYTES_MAX: u64 = 4 * FILE_BYTES_MAX;

const HEADER_BYTES_MAX: u64 = 1024;

/// Serves one editor until it says `exit` or closes `input`. Returns whether it has asked for `shutdown` before.
///
/// A message that is no JSON-RPC is reported to `problems` and skipped.
///
/// # Errors
/// A stream fails, or a header is invalid, so that the start of the next message is unknown.
pub fn serve(
    input: &mut dyn BufRead,
    mut out: &mut dyn Write,
    problems: &mut dyn Write,
) -> io::Result<bool> {
    let mut server = Server::default();
    while let Some(header) = header(input)? {
        match Message::read(&mut header.as_bytes().chain(&mut *input)) {
            Ok(Some(Message::Notification(last))) if last.method == "exit" => break,
            Ok(Some(message)) => {
                for answer in server.handle(message) {
                    answer.write(&mut out)?;
                }
            }
            Ok(None) => break,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                writeln!(
                    problems,
                    "warning: skipped a message: {:.200}",
                    error.to_string()
                )?;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(server.is_shut_down())
}

/// The next header, checked, because the library allocates whatever length it is told. None at the end of the input.
fn header(input: &mut dyn BufRead) -> io::Result<Option<String>> {
    let mut lines = input.take(HEADER_BYTES_MAX).lines().peekable();
    if lines.peek().is_none() {
        return Ok(None);
    }
    let mut length = None;
    for line in lines {
        let line = line?;
        match (line.split_once(':'), length) {
            (Some((name, value)), _) if name.eq_ignore_ascii_case("content-length") => {
                length = value.trim().parse::<u64>().ok();
            }
            (Some(_), _) => {}
            (None, Some(length @ ..=MESSAGE_BYTES_MAX)) if line.is_empty() => {
                return Ok(Some(format!("Content-Length: {length}\r\n\r\n")));
            }
            (None, _) => break,
        }
    }
    Err(io::Error::other(format!(
        "expected a header with a `Content-Length` of at most {MESSAGE_BYTES_MAX}; this command is meant to be started by an editor"
    )))
}

/// For the fuzzer: the bytes as a header, and as a line, a character and a document in which all requests are made there.
///
/// # Panics
/// If a request fails.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    _ = header(&mut &*bytes);
    let [line, character, text @ ..] = bytes else {
        return;
    };
    let text = String::from_utf8_lossy(text);
    let params = json!({
        "textDocument": { "uri": "untitled:1", "languageId": "tables", "version": 1, "text": text },
        "position": { "line": line, "character": character },
    });
    let mut server = Server::default();
    server.handle(Request::new(0.into(), "initialize".to_owned(), ()).into());
    server.handle(Notification::new("textDocument/didOpen".to_owned(), &params).into());
    for feature in ["completion", "hover", "definition", "formatting"] {
        let request = Request::new(0.into(), format!("textDocument/{feature}"), &params);
        let answers = server.handle(request.into());
        assert!(
            matches!(answers.as_slice(), [Message::Response(one)] if one.response_result.is_ok())
        );
    }
}
