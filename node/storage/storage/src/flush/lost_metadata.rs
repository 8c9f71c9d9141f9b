//! Writes lost metadata again from memory: log positions, space numbers, dead ranges and compression dictionaries.

use std::collections::BTreeMap;
use std::ops::Range;

use backend::Direction;

use super::sink::Sink;
use super::{FlushContext, FlushJob, Step};
use crate::engine::compression::stored;
use crate::error::StorageError;
use crate::layout::metadata_keys::{MetadataKey, dictionary_prefixes};
use crate::layout::value::encode_number;

/// The job for some lost keys.
pub(crate) struct RewriteMetadata(pub(crate) Range<Vec<u8>>);

impl FlushJob for RewriteMetadata {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        let (numbers, _frozen) = context.metadata.freeze();
        let mut sink = Sink::new(context);
        let mut entries = BTreeMap::new();
        // The lost block may have deleted an entry that an older run still has.
        let (start, end) = MetadataKey::all();
        let (start, end) = (start.max(self.0.start.clone()), end.min(self.0.end.clone()));
        let mut scan = sink.reader.scan(start, end, Direction::Forward)?;
        while let Some((key, _)) = scan.next()? {
            entries.insert(key.to_vec(), None);
        }
        let encode = |(key, number)| (key, Some(encode_number(number).to_vec()));
        entries.extend(numbers.into_iter().map(encode));
        let ([prefix, _], spaces) = (dictionary_prefixes(), context.catalogs.compression.load());
        for (space, known) in spaces.iter() {
            let values = known.dictionaries.iter().map(|it| Some(stored::encode(it)));
            entries.extend(stored::keys(*space, &prefix).zip(values));
        }
        if context.catalogs.compression.may_have_compressed_rows() {
            let (key, value) = stored::marker();
            entries.insert(key, Some(value));
        }
        for (key, value) in entries.iter().filter(|(key, _)| self.0.contains(*key)) {
            sink.write(key, value.as_deref())?;
        }
        sink.finish(context)?;
        Ok(Step::Finished)
    }
}
