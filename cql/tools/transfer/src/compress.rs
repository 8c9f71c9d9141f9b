//! Streams in gzip and Zstandard.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};

use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use zstd_safe::zstd_sys::ZSTD_EndDirective;
use zstd_safe::{CCtx, CParameter, DCtx, InBuffer, OutBuffer};

use crate::extension::Compression;

const BLOCK: usize = 128 << 10;

fn zstd_error(code: usize) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, zstd_safe::get_error_name(code))
}

/// Reading fails if the stream is damaged or cut off.
pub(crate) fn decompressed(
    source: Box<dyn Read>,
    compression: Compression,
) -> io::Result<Box<dyn Read>> {
    Ok(match compression {
        Compression::Gzip => Box::new(MultiGzDecoder::new(source)),
        Compression::Zstd => Box::new(ZstdReader {
            source: BufReader::with_capacity(BLOCK, source),
            context: DCtx::try_create().ok_or(ErrorKind::OutOfMemory)?,
            is_between_frames: true,
            has_data_frame: false,
        }),
    })
}

struct ZstdReader {
    source: BufReader<Box<dyn Read>>,
    context: DCtx<'static>,
    is_between_frames: bool,
    /// Whether a frame has begun that is not skippable. `pzstd` writes a skippable one first, which is no stream by itself.
    has_data_frame: bool,
}

impl Read for ZstdReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            let available = self.source.fill_buf()?;
            let is_at_end = available.is_empty();
            if is_at_end && !self.has_data_frame {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            if out.is_empty() || is_at_end && self.is_between_frames {
                return Ok(0);
            }
            self.has_data_frame |=
                self.is_between_frames && !matches!(available, [0x50..=0x5f, ..]);
            let (mut input, mut output) =
                (InBuffer::around(available), OutBuffer::around(&mut *out));
            let wanted = self.context.decompress_stream(&mut output, &mut input);
            self.is_between_frames = wanted.map_err(zstd_error)? == 0;
            let read = input.pos();
            self.source.consume(read);
            match output.pos() {
                0 if is_at_end && !self.is_between_frames => {
                    return Err(ErrorKind::UnexpectedEof.into());
                }
                0 => {}
                written => return Ok(written),
            }
        }
    }
}

/// Compresses on the way to a writer, or does not.
pub(crate) enum Compressor<W: Write> {
    Plain(W),
    Gzip(GzEncoder<W>),
    Zstd(W, CCtx<'static>),
}

impl<W: Write> Compressor<W> {
    pub(crate) fn new(out: W, compression: Option<Compression>) -> io::Result<Self> {
        Ok(match compression {
            None => Self::Plain(out),
            Some(Compression::Gzip) => {
                Self::Gzip(GzEncoder::new(out, flate2::Compression::default()))
            }
            Some(Compression::Zstd) => {
                let mut context = CCtx::try_create().ok_or(ErrorKind::OutOfMemory)?;
                context
                    .set_parameter(CParameter::ChecksumFlag(true))
                    .map_err(zstd_error)?;
                Self::Zstd(out, context)
            }
        })
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Plain(out) => out.write_all(bytes),
            Self::Gzip(encoder) => encoder.write_all(bytes),
            Self::Zstd(out, context) => compress(context, bytes, false, out),
        }
    }

    /// Ends the stream.
    pub(crate) fn finish(self) -> io::Result<W> {
        match self {
            Self::Plain(out) => Ok(out),
            Self::Gzip(encoder) => encoder.finish(),
            Self::Zstd(mut out, mut context) => {
                compress(&mut context, &[], true, &mut out).map(|()| out)
            }
        }
    }
}

fn compress(
    context: &mut CCtx<'_>,
    bytes: &[u8],
    is_last: bool,
    out: &mut impl Write,
) -> io::Result<()> {
    let directive = if is_last {
        ZSTD_EndDirective::ZSTD_e_end
    } else {
        ZSTD_EndDirective::ZSTD_e_continue
    };
    let (mut input, mut block) = (InBuffer::around(bytes), Vec::with_capacity(BLOCK));
    loop {
        block.clear();
        let held =
            context.compress_stream2(&mut OutBuffer::around(&mut block), &mut input, directive);
        let held = held.map_err(zstd_error)?;
        out.write_all(&block)?;
        if input.pos() == bytes.len() && (held == 0 || !is_last) {
            return Ok(());
        }
    }
}
