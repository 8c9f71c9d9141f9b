//! Reads the files that the options of a provider name.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

const BYTES_MAX: u64 = 4 << 20;

/// It blocks, so a shard must not call it.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let why =
        match File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes)) {
            Ok(length) if length as u64 <= BYTES_MAX => return Ok(bytes),
            Ok(_) => format!("it is larger than {BYTES_MAX} bytes"),
            Err(error) => error.to_string(),
        };
    Err(format!("cannot read {}: {why}", path.display()))
}
