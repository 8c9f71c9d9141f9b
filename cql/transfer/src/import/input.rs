//! The bytes of a file as UTF-8, a window at a time.

use std::io::{self, BufRead, ErrorKind, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};

const BLOCK: usize = 256 << 10;

/// Stands for bytes that are not of the encoding. UTF-8 never has it, so their row is rejected.
const INVALID: u8 = 0xff;

pub(super) struct Input {
    source: Box<dyn Read + Send>,
    /// `None` for UTF-8.
    decoder: Option<Decoder>,
    buffer: Vec<u8>,
    /// Where the window begins in the buffer.
    start: usize,
    is_at_end: bool,
    /// Bytes that were read from the source, and not yet shown as progress.
    pub(super) unreported: u64,
}

impl Input {
    pub(super) fn new(
        mut source: Box<dyn Read + Send>,
        encoding: Option<&'static Encoding>,
    ) -> io::Result<Self> {
        let mut first = Vec::new();
        source.by_ref().take(8).read_to_end(&mut first)?;
        let refuse = |what: &str| Err(io::Error::new(ErrorKind::InvalidData, what));
        let encoding = match first.as_slice() {
            [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..] | [0xfd, b'7', b'z', ..] => {
                return refuse("it is compressed; unpack it, or pipe it to COPY FROM STDIN");
            }
            [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => {
                return refuse("it is a workbook or an archive; save the sheet as CSV");
            }
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] | [1..=0x7f, 0, 0, 0, ..] => {
                return refuse("it is UTF-32; save it as UTF-8");
            }
            [0xef, 0xbb, 0xbf, ..] => UTF_8,
            [0xff, 0xfe, ..] | [1..=0x7f, 0, _, 0, ..] => UTF_16LE,
            [0xfe, 0xff, ..] | [0, 1..=0x7f, 0, ..] => UTF_16BE,
            _ => encoding.unwrap_or(UTF_8),
        };
        Ok(Self {
            source: Box::new(io::Cursor::new(first).chain(source)),
            decoder: (encoding != UTF_8).then(|| encoding.new_decoder_with_bom_removal()),
            buffer: Vec::new(),
            start: 0,
            is_at_end: false,
            unreported: 0,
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
            self.buffer.drain(..std::mem::take(&mut self.start));
            let mut block = Vec::with_capacity(BLOCK);
            self.source
                .by_ref()
                .take(BLOCK as u64)
                .read_to_end(&mut block)?;
            self.unreported += block.len() as u64;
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

/// Standard input up to a line `\.`. What follows is left for the shell.
#[derive(Default)]
pub(super) struct Stdin {
    line: io::Cursor<Vec<u8>>,
    is_within_line: bool,
    is_at_end: bool,
}

impl Read for Stdin {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.line.fill_buf()?.is_empty() && !self.is_at_end {
            self.line.set_position(0);
            let line = self.line.get_mut();
            line.clear();
            io::stdin()
                .lock()
                .take(BLOCK as u64)
                .read_until(b'\n', line)?;
            if line.is_empty() || !self.is_within_line && line.trim_ascii_end() == b"\\." {
                line.clear();
                self.is_at_end = true;
            }
            self.is_within_line = !line.ends_with(b"\n");
        }
        self.line.read(out)
    }
}
