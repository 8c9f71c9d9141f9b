//! What the end of a file's name promises.

use std::path::Path;

use crate::error::Error;

/// `FORMAT` may name what such a file holds instead.
const OTHER_FORMATS: &str = "xlsx xlsm xlsb xls ods numbers parquet avro orc arrow feather xml html yaml yml pdf \
    sqlite sqlite3 duckdb sql cql bson msgpack cbor pq parq ipc h5 hdf5 npy npz pkl pickle dbf mdb accdb htm docx toml";
const OTHER_PACKERS: &str =
    "zip tar tgz 7z rar bz2 xz lzma lz4 lzo br snappy tbz tbz2 txz tzst bzip2 lz sz";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compression {
    Gzip,
    Zstd,
}

impl Compression {
    /// By the first bytes of a file.
    pub(crate) const fn of(start: &[u8]) -> Option<Self> {
        match start {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            // `pzstd` begins with a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Self::Zstd),
            _ => None,
        }
    }

    /// Whether these bytes are a magic number without its end, or nothing.
    pub(crate) const fn is_cut_off(self, start: &[u8]) -> bool {
        match self {
            Self::Gzip => matches!(start, [] | [0x1f]),
            Self::Zstd => matches!(
                start,
                [] | [0x28 | 0x50]
                    | [0x28, 0xb5]
                    | [0x28, 0xb5, 0x2f]
                    | [0x50, 0x2a]
                    | [0x50, 0x2a, 0x4d]
            ),
        }
    }
}

/// The compression that a name promises, also with the number that `MAXOUTPUTSIZE` adds: gzip for `a.csv.gz.1`.
pub(crate) fn promised(name: &str) -> Option<Compression> {
    let numbered = name
        .rsplit_once('.')
        .filter(|(_, end)| end.parse::<u64>().is_ok());
    split(numbered.map_or(name, |(first, _)| first)).1
}

/// The extension of the content in lower case, and the compression around it: `csv` and gzip for `a.csv.gz`.
pub(crate) fn split(name: &str) -> (String, Option<Compression>) {
    let last = |path: &Path| {
        path.extension()
            .unwrap_or_default()
            .to_string_lossy()
            .to_lowercase()
    };
    let (path, outer) = (Path::new(name), last(Path::new(name)));
    let compression = match outer.as_str() {
        "gz" | "gzip" => Compression::Gzip,
        "zst" | "zstd" => Compression::Zstd,
        _ => return (outer, None),
    };
    (last(&path.with_extension("")), Some(compression))
}

/// Refuses to export to a file that other programs would take for something else.
pub(crate) fn check(extension: &str, has_format: bool) -> Result<(), Error> {
    let is_in = |list: &str| list.split(' ').any(|other| other == extension);
    let or_else = match (is_in(OTHER_PACKERS), is_in(OTHER_FORMATS) && !has_format) {
        (true, _) => "",
        (_, true) => ", or keep the name and set FORMAT = 'csv'",
        _ => return Ok(()),
    };
    Err(format!(
        "COPY does not write .{extension} files: end the name in .csv, .tsv or .jsonl, with .gz or .zst to compress it{or_else}"
    )
    .into())
}
