//! The keys of rows that differ, in a temporary file, since a table can have more than fit into memory.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};
use std::time::Duration;

use super::reread::Sighting;
use crate::error::Error;
use crate::request::{bound_key, values};

const BYTES_MAX: usize = 2 << 30;

/// A key, with the memory that its row takes while it is read again.
type Entry = (Vec<Vec<u8>>, u32, Option<Sighting>);

#[derive(Default)]
pub(super) struct Spool {
    file: Option<BufWriter<File>>,
    count: u64,
    bytes: usize,
}

fn failure(error: io::Error) -> Error {
    format!("cannot keep the keys that differ in a temporary file: {error}; set TMPDIR to a directory with free space").into()
}

impl Spool {
    pub(super) fn push(
        &mut self,
        key: &[Vec<u8>],
        weight: u32,
        sighting: Option<Sighting>,
    ) -> Result<(), Error> {
        let key = bound_key(key);
        let mut entry = [&weight.to_ne_bytes()[..], &key.len().to_ne_bytes(), &key].concat();
        entry.push(sighting.is_some().into());
        if let Some(Sighting { fingerprint, due }) = sighting {
            let micros = u64::try_from(due.as_micros()).unwrap_or(u64::MAX);
            entry.extend([fingerprint, micros].map(u64::to_ne_bytes).as_flattened());
        }
        self.bytes += entry.len();
        if self.bytes > BYTES_MAX {
            return Err("too many rows differ to reconcile them one by one; check --from and --to, and copy the table again".into());
        }
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(BufWriter::new(tempfile::tempfile().map_err(failure)?)),
        };
        self.count += 1;
        file.write_all(&entry).map_err(failure)
    }

    pub(super) fn entries(self) -> Result<impl Iterator<Item = Result<Entry, Error>>, Error> {
        let rewound = self.file.map(|mut file| {
            file.rewind()?;
            Ok(BufReader::new(file.into_inner()?))
        });
        let mut file = rewound.transpose().map_err(failure)?;
        Ok((0..self.count).map_while(move |_| Some(read(file.as_mut()?).map_err(failure))))
    }
}

fn array<const N: usize>(file: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact(&mut bytes).map(|()| bytes)
}

fn read(file: &mut impl Read) -> io::Result<Entry> {
    let weight = u32::from_ne_bytes(array(file)?);
    let mut key = vec![0; usize::from_ne_bytes(array(file)?)];
    file.read_exact(&mut key)?;
    let key = values(&key).flatten().map(<[u8]>::to_vec).collect();
    let sighting = match array(file)? {
        [0] => None,
        [_] => Some(Sighting {
            fingerprint: u64::from_ne_bytes(array(file)?),
            due: Duration::from_micros(u64::from_ne_bytes(array(file)?)),
        }),
    };
    Ok((key, weight, sighting))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_spool_refuses_a_key_and_keeps_the_others() {
        let (mut spool, key) = (Spool::default(), vec![vec![7], Vec::new()]);
        let sighting = Some(Sighting {
            fingerprint: 8,
            due: Duration::from_micros(9),
        });
        spool.push(&key, 1, None).unwrap();
        spool.push(&key, 2, sighting).unwrap();
        spool.bytes = BYTES_MAX;
        assert!(
            spool
                .push(&key, 3, None)
                .unwrap_err()
                .0
                .contains("too many rows")
        );
        let entries = Vec::from_iter(spool.entries().unwrap().map(Result::unwrap));
        assert_eq!(entries, [(key.clone(), 1, None), (key, 2, sighting)]);
    }

    #[test]
    fn a_full_disk_is_reported_even_for_buffered_keys() {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let mut spool = Spool {
            file: Some(BufWriter::new(full)),
            ..Spool::default()
        };
        spool.push(&[vec![7]], 1, None).unwrap();
        assert!(spool.entries().err().unwrap().0.contains("set TMPDIR"));
    }
}
