//! Reads the blocks of one SSTable from its file, and names what is damaged.

use std::borrow::Cow;
use std::cell::Cell;
use std::io;
use std::sync::{Arc, OnceLock};

use backend::{Bytes, Error, long_blocks};

use crate::block::cipher;
use crate::block::data::{replace_space, replace_space_in_place};
use crate::block::dictionary::LoadedDictionary;
use crate::block::filter::Filter;
use crate::block::frame::{self, BLOCK_BYTES_MAX, Fault, HEADER_BYTES, Handle, Part, Seed};
use crate::block::index::{Index, TopIndex};
use crate::block::input::Malformed;
use crate::cache::TableCache;
use crate::table::descriptor::Descriptor;
use crate::table::file::TableFile;

/// The longest frame that [`Source::with_data_block`] takes. Each thread keeps a buffer for it.
pub(super) const LENT_FRAME_BYTES_MAX: u64 = 32 << 10;

/// Fails with `would_block` before a long data block is allocated, if the read has no memory for one.
#[inline]
fn check_may_load(part: Part, bytes: usize, nonblocking: bool) -> Result<(), Error> {
    if part == Part::Data && long_blocks::is_refused(bytes, nonblocking) {
        return Err(Error::would_block());
    }
    Ok(())
}

/// The stored bytes of an SSTable.
pub(super) struct Source {
    /// No other SSTable of the engine has had it.
    pub(super) id: u64,
    pub(super) file: Arc<TableFile>,
    pub(super) descriptor: Descriptor,
    /// Whether bytes that the disk refuses count as damaged. Only a salvage may decide that: the fault can pass, and callers
    /// go on without what is damaged.
    pub(super) gives_up_bad_sectors: bool,
    damage: OnceLock<String>,
    /// The reader of a direct file keeps its dictionary out of the block cache.
    own_dictionary: OnceLock<Arc<LoadedDictionary>>,
}

impl Source {
    pub(super) fn new(file: Arc<TableFile>, descriptor: Descriptor) -> Self {
        Self {
            id: file.cache.new_id(),
            file,
            descriptor,
            gives_up_bad_sectors: false,
            damage: OnceLock::new(),
            own_dictionary: OnceLock::new(),
        }
    }

    #[inline]
    pub(super) fn cache(&self) -> &TableCache {
        &self.file.cache
    }

    pub(super) fn damage(&self) -> Option<&str> {
        self.damage.get().map(String::as_str)
    }

    pub(super) fn mark_damaged(&self, what: &str) {
        if self.damage.set(what.to_owned()).is_ok() {
            let place = (self.file.number(), self.descriptor.offset);
            self.cache().damaged.lock().insert(self.id, place);
        }
    }

    pub(super) fn seed(&self, offset: u64) -> Seed {
        Seed::new(self.descriptor.salt, offset)
    }

    /// Decrypts a frame in place, and returns the length of the plain frame; `None` if the SSTable
    /// is not encrypted, so that its checksum has to vouch for it.
    #[inline]
    pub(super) fn decrypt(
        &self,
        part: Part,
        offset: u64,
        frame: &mut [u8],
    ) -> Result<Option<usize>, Error> {
        let Some(header) = &self.descriptor.key else {
            return Ok(None);
        };
        let nonce = self.descriptor.offset + offset;
        let length = cipher::decrypt(frame, self.file.key(header)?, nonce);
        length
            .map(Some)
            .map_err(|fault| self.fault(part, offset, fault))
    }

    /// Whether a frame is what was written at its offset.
    pub(super) fn is_intact(&self, offset: u64, frame: &[u8]) -> Result<bool, Error> {
        if self.descriptor.key.is_none() {
            return Ok(frame::is_intact(frame, self.seed(offset)));
        }
        let mut copy = frame.to_vec();
        Ok(unless_damaged(self.decrypt(Part::Data, offset, &mut copy))?.is_some())
    }

    fn name(&self, part: Part, offset: u64) -> String {
        let offset = self.descriptor.offset.saturating_add(offset);
        format!(
            "the {part} at offset {offset} of {}",
            self.file.path().display()
        )
    }

    /// The error for a block, which also marks the SSTable if it is damaged.
    #[cold]
    pub(super) fn fault(&self, part: Part, offset: u64, fault: impl Into<Fault>) -> Error {
        let name = self.name(part, offset);
        match fault.into() {
            Fault::Damaged(how) => {
                let what = format!("{name} {how}");
                self.mark_damaged(&what);
                Error::Corrupt { what }
            }
            Fault::Unsupported(how) => Error::Format {
                what: format!(
                    "{name} {how}, which this release cannot read; use the release that wrote it"
                ),
            },
        }
    }

    /// Fills `out` from an offset in the SSTable, where `part` is expected.
    pub(super) fn read_bytes(
        &self,
        part: Part,
        offset: u64,
        out: &mut [u8],
        nonblocking: bool,
    ) -> Result<(), Error> {
        let read = self
            .file
            .read_at(self.descriptor.offset + offset, out, nonblocking);
        // Only an error that repeats is taken for a bad sector.
        let read = match read {
            Err(error) if is_bad_sector(&error) => {
                self.file
                    .read_at(self.descriptor.offset + offset, out, nonblocking)
            }
            read => read,
        };
        read.map_err(|error| {
            if error.kind() == io::ErrorKind::WouldBlock {
                Error::would_block()
            } else if error.kind() == io::ErrorKind::UnexpectedEof {
                self.fault(
                    part,
                    offset,
                    Fault::Damaged("reaches beyond the end of the file"),
                )
            } else if is_bad_sector(&error) {
                match self.fault(part, offset, Fault::Damaged("cannot be read from the disk")) {
                    Error::Corrupt { what } if !self.gives_up_bad_sectors => {
                        Error::io("read an SSTable", io::Error::other(what))
                    }
                    damage => damage,
                }
            } else if is_out_of_descriptors(&error) {
                // The message gives the remedy only if the error keeps its number.
                Error::io("open an SSTable", error)
            } else {
                let named = format!("{}: {error}", self.name(part, offset));
                Error::io("read an SSTable", io::Error::new(error.kind(), named))
            }
        })
    }

    /// The length of a block, if it can be one of this SSTable.
    pub(super) fn checked_length(&self, part: Part, handle: Handle) -> Result<usize, Error> {
        let length = usize::try_from(handle.length).ok().filter(|length| {
            (HEADER_BYTES..=HEADER_BYTES + BLOCK_BYTES_MAX).contains(length)
                && handle.end() <= self.descriptor.length
        });
        length.ok_or_else(|| {
            self.fault(
                part,
                handle.offset,
                Fault::Damaged("has an impossible length"),
            )
        })
    }

    /// Reads and decodes a block. Indexes and filters parse afterwards.
    pub(super) fn read(
        &self,
        part: Part,
        handle: Handle,
        nonblocking: bool,
    ) -> Result<Bytes, Error> {
        let length = self.checked_length(part, handle)?;
        check_may_load(part, length, nonblocking)?;
        let mut frame = vec![0; length];
        self.read_bytes(part, handle.offset, &mut frame, nonblocking)?;
        self.decode(part, handle.offset, Cow::Owned(frame), nonblocking)
    }

    /// Lends a data block that nobody keeps to `visit`. It is read into this thread's buffer, which
    /// is neither allocated nor zeroed again, and stays in the processor's cache.
    pub(super) fn with_data_block<T>(
        &self,
        handle: Handle,
        nonblocking: bool,
        visit: impl FnOnce(&[u8]) -> Result<T, Malformed>,
    ) -> Result<T, Error> {
        thread_local! {
            static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
        }
        debug_assert!(
            handle.length <= LENT_FRAME_BYTES_MAX,
            "a long frame would stay in memory"
        );
        let length = self.checked_length(Part::Data, handle)?;
        let mut buffer = BUFFER.take();
        if buffer.len() < length {
            buffer.resize(length, 0);
        }
        let frame = buffer.split_at_mut(length).0;
        let visited = self
            .read_data_into(frame, handle.offset, nonblocking)
            .and_then(|block| {
                visit(&block).map_err(|fault| self.fault(Part::Data, handle.offset, fault))
            });
        BUFFER.set(buffer);
        visited
    }

    /// Fills `frame`, and returns its data block, which is borrowed if it needs no decoding.
    fn read_data_into<'a>(
        &self,
        frame: &'a mut [u8],
        offset: u64,
        nonblocking: bool,
    ) -> Result<Cow<'a, [u8]>, Error> {
        self.read_bytes(Part::Data, offset, frame, nonblocking)?;
        let (length, seed) = match self.decrypt(Part::Data, offset, frame)? {
            Some(length) => (length, None),
            None => (frame.len(), Some(self.seed(offset))),
        };
        let frame: &'a [u8] = frame.split_at_mut(length).0;
        check_may_load(Part::Data, frame::uncompressed_bytes(frame), nonblocking)?;
        let dictionary = if frame::needs_dictionary(frame) {
            self.dictionary(nonblocking)?
        } else {
            None
        };
        let block = frame::decode_borrowed(frame, Part::Data, seed, dictionary.as_deref());
        let mut block = block.map_err(|fault| self.fault(Part::Data, offset, fault))?;
        if let Some(space) = self.descriptor.renamed_to() {
            replace_space_in_place(block.to_mut(), space)
                .map_err(|fault| self.fault(Part::Data, offset, fault))?;
        }
        Ok(block)
    }

    pub(super) fn decode(
        &self,
        part: Part,
        offset: u64,
        mut frame: Cow<'_, [u8]>,
        nonblocking: bool,
    ) -> Result<Bytes, Error> {
        let mut seed = Some(self.seed(offset));
        if self.descriptor.key.is_some()
            && let Some(length) = self.decrypt(part, offset, frame.to_mut())?
        {
            frame.to_mut().truncate(length);
            seed = None;
        }
        check_may_load(part, frame::uncompressed_bytes(&frame), nonblocking)?;
        let dictionary = if part == Part::Data && frame::needs_dictionary(&frame) {
            self.dictionary(nonblocking)?
        } else {
            None
        };
        let block = frame::decode(frame, part, seed, dictionary.as_deref());
        let block = block.map_err(|fault| self.fault(part, offset, fault))?;
        let parsed: Result<(), Malformed> = match part {
            Part::Index => Index::parse(&block).map(drop),
            Part::TopIndex => TopIndex::parse(&block).map(drop),
            Part::Filter => Filter::parse(&block).map(drop),
            Part::Data | Part::Footer | Part::Dictionary => Ok(()),
        };
        parsed.map_err(|fault| self.fault(part, offset, fault))?;
        match self.descriptor.renamed_to() {
            Some(space) if part == Part::Data => {
                replace_space(block, space).map_err(|fault| self.fault(part, offset, fault))
            }
            Some(_) | None => Ok(block),
        }
    }

    /// The compression dictionary, from the block cache or either copy; `None` if both are damaged.
    pub(super) fn dictionary(
        &self,
        nonblocking: bool,
    ) -> Result<Option<Arc<LoadedDictionary>>, Error> {
        let Some([first, second]) = self.descriptor.dictionaries else {
            return Ok(None);
        };
        let cache = &self.cache().blocks;
        let own = || self.own_dictionary.get().cloned();
        if let Some(dictionary) = cache.dictionary(self.id, first.offset).or_else(own) {
            return Ok(Some(dictionary));
        }
        let read = |copy| unless_damaged(self.read(Part::Dictionary, copy, nonblocking));
        let dictionary = match read(first) {
            Ok(None) => read(second)?,
            // A fault that may pass must not look like the loss of both copies.
            Err(error) => Some(read(second).ok().flatten().ok_or(error)?),
            Ok(found) => found,
        };
        let loaded = dictionary.map(|bytes| Arc::new(LoadedDictionary::new(bytes)));
        if self.file.is_direct() {
            return Ok(loaded.map(|it| Arc::clone(self.own_dictionary.get_or_init(|| it))));
        }
        Ok(loaded.inspect(|it| cache.insert_dictionary(self.id, first.offset, Arc::clone(it))))
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        if self.damage.get().is_some() {
            self.cache().damaged.lock().remove(&self.id);
        }
    }
}

fn is_bad_sector(error: &io::Error) -> bool {
    use rustix::io::Errno;
    matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::BADMSG))
}

fn is_out_of_descriptors(error: &io::Error) -> bool {
    use rustix::io::Errno;
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE)
    )
}

/// Takes damage, which the SSTable has noted, for the absence of a result.
pub(super) fn unless_damaged<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(Error::Corrupt { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}
