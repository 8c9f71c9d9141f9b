//! The bytes of a file as UTF-8, a window at a time.

use std::cell::Cell;
use std::io::{self, ErrorKind, Read};
use std::rc::Rc;

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};

use crate::compress::decompressed;
use crate::extension::{Compression, promised};

const BLOCK: usize = 256 << 10;

/// Stands for bytes that are not of the encoding. UTF-8 never has it, so their row is rejected.
const INVALID: u8 = 0xff;

pub(super) struct Input {
    source: Box<dyn Read>,
    pub(super) encoding: &'static Encoding,
    /// `None` for UTF-8.
    decoder: Option<Decoder>,
    is_compressed: bool,
    buffer: Vec<u8>,
    /// Where the window begins in the buffer.
    start: usize,
    is_at_end: bool,
    /// Why no more can be read. A source that has failed may afterwards seem to have ended.
    failure: Option<String>,
    /// Bytes that were read from the file, and not yet shown as progress.
    pub(super) unreported: Rc<Cell<u64>>,
}

struct Counted(Box<dyn Read>, Rc<Cell<u64>>);

impl Read for Counted {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let len = self.0.read(out)?;
        self.1.set(self.1.get() + len as u64);
        Ok(len)
    }
}

/// The first bytes of a source, and the whole of it.
fn peek(mut source: Box<dyn Read>) -> io::Result<(Vec<u8>, Box<dyn Read>)> {
    let mut first = Vec::new();
    source.by_ref().take(8).read_to_end(&mut first)?;
    Ok((
        first.clone(),
        Box::new(io::Cursor::new(first).chain(source)),
    ))
}

fn damaged(error: &io::Error) -> String {
    let why = error.to_string();
    // The library bounds the window of `zstd --long`, and has no other sign for that than its words.
    if why.contains("too much memory") {
        return "it needs a window above 128 MiB; pipe it from `zstd -dc --long=31` to COPY FROM STDIN".to_owned();
    }
    format!("the compressed data is damaged or cut off: {why}")
}

/// Whether a file without a magic number is what a failed write has left of a compressed one: less than that number, or
/// zeros. Other content is read as it is, since downloads are often unpacked and keep their name.
fn is_unwritten(name: &str, first: &[u8]) -> bool {
    promised(name).is_some_and(|compression| {
        compression.is_cut_off(first) || first.iter().all(|byte| *byte == 0)
    })
}

impl Input {
    pub(super) fn new(
        name: &str,
        source: Box<dyn Read>,
        given: Option<&'static Encoding>,
    ) -> io::Result<Self> {
        let refuse = |what: &str| io::Error::new(ErrorKind::InvalidData, what);
        let unreported = Rc::default();
        let (mut first, mut source) = peek(Box::new(Counted(source, Rc::clone(&unreported))))?;
        let compression = Compression::of(&first);
        if let Some(compression) = compression {
            (first, source) = peek(decompressed(source, compression)?)
                .map_err(|error| refuse(&damaged(&error)))?;
        } else if is_unwritten(name, &first) {
            return Err(refuse(
                "the compressed data is damaged or cut off: the file is empty or has no header; write or download it again",
            ));
        }
        let packed = "it is compressed, but not once with gzip or zstd; unpack it, or pipe it to COPY FROM STDIN";
        let encoding = match (first.as_slice(), given) {
            (start, _) if Compression::of(start).is_some() => return Err(refuse(packed)),
            (
                [0xfd, b'7', b'z', ..]
                | [b'B', b'Z', b'h', _, b'1', b'A', b'Y', b'&']
                | [4, 0x22, 0x4d, 0x18, ..],
                _,
            ) => {
                return Err(refuse(packed));
            }
            (
                [b'P', b'K', 3, 4, ..]
                | [0xd0, 0xcf, 0x11, 0xe0, ..]
                | [b'7', b'z', 0xbc, 0xaf, ..],
                _,
            ) => {
                return Err(refuse(
                    "it is a workbook or an archive; save the sheet as CSV",
                ));
            }
            ([b'P', b'A', b'R', b'1', 0x15, ..] | [b'O', b'b', b'j', 1, ..], _) => {
                return Err(refuse(
                    "it is Parquet or Avro; convert it to CSV or JSON Lines",
                ));
            }
            ([0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..], _)
            | ([1..=0x7f, 0, 0, 0, ..], None) => {
                return Err(refuse("it is UTF-32; save it as UTF-8"));
            }
            ([0xef, 0xbb, 0xbf, ..], _) => UTF_8,
            ([0xff, 0xfe, ..], _) | ([1..=0x7f, 0, _, 0, ..], None) => UTF_16LE,
            ([0xfe, 0xff, ..], _) | ([0, 1..=0x7f, 0, ..], None) => UTF_16BE,
            // The name `utf-16` leaves the order of the bytes open.
            ([0, 1..=0x7f, 0, ..], Some(given)) if given == UTF_16LE => UTF_16BE,
            _ => given.unwrap_or(UTF_8),
        };
        Ok(Self {
            source,
            encoding,
            decoder: (encoding != UTF_8).then(|| encoding.new_decoder_with_bom_removal()),
            is_compressed: compression.is_some(),
            buffer: Vec::new(),
            start: 0,
            is_at_end: false,
            failure: None,
            unreported,
        })
    }

    pub(super) const fn is_transcoded(&self) -> bool {
        self.decoder.is_some()
    }

    /// What is read but not consumed, and whether the file ends with it.
    pub(super) fn window(&self) -> (&[u8], bool) {
        (
            self.buffer.get(self.start..).unwrap_or_default(),
            self.is_at_end,
        )
    }

    pub(super) const fn consume(&mut self, len: usize) {
        self.start += len;
    }

    /// Reads until the window has so many bytes, or the file ends.
    pub(super) fn fill(&mut self, len: usize) -> io::Result<()> {
        while !self.is_at_end && self.buffer.len() - self.start < len {
            if let Some(why) = &self.failure {
                return Err(io::Error::other(why.clone()));
            }
            self.buffer.drain(..std::mem::take(&mut self.start));
            let mut block = Vec::with_capacity(BLOCK);
            if let Err(error) = self
                .source
                .by_ref()
                .take(BLOCK as u64)
                .read_to_end(&mut block)
            {
                let is_damage = self.is_compressed && error.raw_os_error().is_none();
                self.failure = Some(if is_damage {
                    damaged(&error)
                } else {
                    error.to_string()
                });
                continue;
            }
            self.is_at_end = block.len() < BLOCK;
            let Some(decoder) = &mut self.decoder else {
                self.buffer.extend_from_slice(&block);
                continue;
            };
            let (mut rest, mut text) = (block.as_slice(), vec![0; BLOCK]);
            loop {
                let (result, read, written) =
                    decoder.decode_to_utf8_without_replacement(rest, &mut text, self.is_at_end);
                self.buffer.extend_from_slice(text.split_at(written).0);
                rest = rest.split_at(read).1;
                match result {
                    DecoderResult::InputEmpty => break,
                    DecoderResult::OutputFull => {}
                    DecoderResult::Malformed(..) => self.buffer.push(INVALID),
                }
            }
        }
        Ok(())
    }
}
