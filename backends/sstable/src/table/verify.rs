//! Checks every byte of an SSTable in its file, and that its parts agree.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{Bytes, Direction, Error, VerifyReport};
use encryption::TAG_LEN;

use crate::block::data::{DataBlock, Kind};
use crate::block::filter::Filter;
use crate::block::frame::{Fault, HEADER_BYTES, Handle, Part};
use crate::block::index::Index;
use crate::table::file::TableFile;
use crate::table::indexes::{Access, parse_top};
use crate::table::lookup::Lookup;
use crate::table::position::Position;
use crate::table::read_ahead::ReadAhead;
use crate::table::reader::Table;
use crate::table::salvage::read_checked;
use crate::table::source::{Source, unless_damaged};

/// A report has at most this many lines for one SSTable, and one that counts the rest.
const LINES_MAX: usize = 100;

struct Verifier<'a> {
    source: &'a Source,
    on_read: &'a mut dyn FnMut(u64),
    report: VerifyReport,
    unlisted: u64,
    /// The descriptor rules out a stored header, which is reported once.
    has_hidden_header: bool,
    counts: [u64; Kind::COUNT],
    /// The filter partition of the last key, unless it is damaged.
    filter: (Handle, Option<Bytes>),
}

impl Table {
    /// Reads and checks every byte in `file`, another handle of its own. It trusts nothing that is cached, and caches nothing.
    /// Damage is in the report, and marks the SSTable.
    pub(crate) fn verify_in(
        &self,
        file: &Arc<TableFile>,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        let mut source = Source::new(Arc::clone(file), self.descriptor().clone());
        // A bad sector is a finding like any other. Only the salvage decides that its keys are lost.
        source.gives_up_bad_sectors = true;
        let copy = Self::without_filters(source);
        let report = copy.verify(cancel, on_read);
        if let Some(what) = copy.damage() {
            self.source.mark_damaged(what);
        }
        report
    }

    pub(super) fn verify(
        self: &Arc<Self>,
        cancel: &AtomicBool,
        on_read: &mut dyn FnMut(u64),
    ) -> Result<VerifyReport, Error> {
        let source = &self.source;
        let mut verifier = Verifier {
            source,
            on_read,
            report: VerifyReport::default(),
            unlisted: 0,
            has_hidden_header: false,
            counts: [0; Kind::COUNT],
            filter: (Handle::default(), None),
        };
        let is_cancelled = || cancel.load(Ordering::Relaxed);
        verifier.check(Part::TopIndex, source.descriptor.top_index)?;
        verifier.check_footer()?;
        for copy in source.descriptor.dictionaries.into_iter().flatten() {
            verifier.check(Part::Dictionary, copy)?;
        }
        let top = self.indexes.top(source, Access::ONCE)?;
        let top = parse_top(&top);
        for (part, index) in [(Part::Index, top.partitions), (Part::Filter, top.filters)] {
            let handles = (0..index.blocks()).map(|number| index.handle(number));
            for handle in handles.filter(|handle| handle.length > 0 && !is_cancelled()) {
                verifier.check(part, handle)?;
            }
        }
        let mut read_ahead = ReadAhead::sequential();
        let mut next = Some(Position::find(self, None, (&[], true), Access::ONCE)?);
        while let Some(position) = next {
            if is_cancelled() {
                return Ok(verifier.report);
            }
            verifier.check_data(&position, &mut read_ahead, &top.filters)?;
            next = position.neighbour(self, Direction::Forward, Access::ONCE)?;
        }
        verifier.finish()
    }
}

impl Verifier<'_> {
    fn note<T>(&mut self, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Ok(value) => return Ok(Some(value)),
            Err(Error::Corrupt { .. }) if self.report.damage.len() == LINES_MAX => {
                self.unlisted += 1
            }
            Err(Error::Corrupt { what }) => self.report.damage.push(what),
            Err(error) => return Err(error),
        }
        Ok(None)
    }

    fn note_damage(&mut self, part: Part, offset: u64, how: &'static str) -> Result<(), Error> {
        self.note::<()>(Err(self.source.fault(part, offset, Fault::Damaged(how))))
            .map(drop)
    }

    fn count_bytes(&mut self, bytes: u64) {
        self.report.bytes = self.report.bytes.saturating_add(bytes);
        (self.on_read)(bytes);
    }

    fn check(&mut self, part: Part, handle: Handle) -> Result<(), Error> {
        self.count_bytes(handle.length);
        self.note(self.source.read(part, handle, false)).map(drop)
    }

    fn check_footer(&mut self) -> Result<(), Error> {
        let source = self.source;
        let table = &source.descriptor;
        let (offset, footer) = (table.top_index.end(), table.footer());
        let frame_bytes = HEADER_BYTES + footer.len() + table.key.map_or(0, |_| TAG_LEN);
        let trailer = table.trailer(frame_bytes);
        let mut stored = vec![0; frame_bytes + trailer.len()];
        self.count_bytes(stored.len() as u64);
        let read = source.read_bytes(Part::Footer, offset, &mut stored, false);
        let (frame, rest) = stored.split_at(frame_bytes);
        let found =
            read.and_then(|()| source.decode(Part::Footer, offset, Cow::Borrowed(frame), false));
        let found = self.note(found)?;
        if found.is_some_and(|found| found != footer || rest != trailer.as_slice()) {
            self.note_damage(Part::Footer, offset, "differs from the manifest")?;
        }
        Ok(())
    }

    fn check_data(
        &mut self,
        position: &Position,
        read_ahead: &mut ReadAhead,
        filters: &Index<'_>,
    ) -> Result<(), Error> {
        let (source, handle) = (self.source, position.handle());
        let keys = position.keys(&source.descriptor);
        self.count_bytes(handle.length);
        let block = read_checked(source, read_ahead, handle, &keys).map_err(|mut error| {
            if let Error::Corrupt { what } = &mut error {
                *what += &format!(
                    "; it had keys from {} to {}",
                    hex(&keys.start),
                    hex(&keys.end)
                );
            }
            error
        });
        let Some(block) = self.note(block)? else {
            return Ok(());
        };
        let mut outcome = Ok(());
        let visit = |key: &[u8], kind: Kind, _| {
            if let Some(count) = self.counts.get_mut(usize::from(kind.0)) {
                *count += 1;
            }
            self.report.entries += 1;
            if outcome.is_ok() {
                outcome = self.check_filter_has(key, filters);
            }
        };
        let visited =
            DataBlock::parse(&block).and_then(|block| block.for_each(&mut Vec::new(), visit));
        self.note(visited.map_err(|fault| source.fault(Part::Data, handle.offset, fault)))?;
        outcome
    }

    fn check_filter_has(&mut self, key: &[u8], filters: &Index<'_>) -> Result<(), Error> {
        let (source, handle) = (self.source, filters.handle(filters.find(key)));
        let lookup = Lookup::new(key, source.cache().extractor());
        if !self.has_hidden_header && lookup.is_absent_header(&source.descriptor) {
            self.has_hidden_header = true;
            let offset = source.descriptor.top_index.end();
            return self.note_damage(Part::Footer, offset, "rules out a stored partition header");
        }
        if handle.length == 0 {
            return Ok(());
        }
        if self.filter.0 != handle {
            self.filter = (
                handle,
                unless_damaged(source.read(Part::Filter, handle, false))?,
            );
        }
        let Some(Ok(filter)) = self.filter.1.as_deref().map(Filter::parse) else {
            return Ok(());
        };
        let prefix = lookup
            .prefix_in(&source.descriptor)
            .and_then(|(_, hash)| hash);
        let mut hashes = lookup.hash_in(&source.descriptor).into_iter().chain(prefix);
        if !hashes.all(|hash| filter.may_contain(hash)) {
            self.filter.1 = None;
            self.note_damage(Part::Filter, handle.offset, "lacks a key")?;
        }
        Ok(())
    }

    fn finish(mut self) -> Result<VerifyReport, Error> {
        let table = &self.source.descriptor;
        if self.report.damage.is_empty()
            && (self.counts, self.report.bytes) != (table.counts, table.length)
        {
            self.note_damage(
                Part::TopIndex,
                table.top_index.offset,
                "does not lead to all that was written",
            )?;
        }
        if self.unlisted > 0 {
            let path = self.source.file.path().display();
            self.report.damage.push(format!(
                "{} more blocks of {path} are damaged",
                self.unlisted
            ));
        }
        self.report.complete = true;
        Ok(self.report)
    }
}

/// The front of a key, which is enough to tell its table and token.
fn hex(key: &[u8]) -> String {
    key.iter().take(32).fold("0x".to_owned(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}
