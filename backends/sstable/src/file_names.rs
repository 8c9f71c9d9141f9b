//! The names of the files in a database directory.

pub(crate) const MANIFEST: &str = "manifest";

/// A manifest that is not complete yet.
pub(crate) const NEW_MANIFEST: &str = "manifest.new";

/// An operator makes this file so that the lost keys are read again, without what was lost.
pub(crate) const ACCEPT_LOSSES: &str = "accept-losses";

/// The name of a file of SSTables.
pub(crate) fn data(number: u64) -> String {
    format!("{number:08}.sst")
}

/// The name under which a damaged file stays, after its SSTables were salvaged.
pub(crate) fn damaged(number: u64) -> String {
    format!("{number:08}.damaged")
}

/// The number of a file of SSTables, if `name` is exactly the name of one.
pub(crate) fn parse_data(name: &str) -> Option<u64> {
    parse_number(name.strip_suffix(".sst")?)
}

/// The same for a damaged file.
pub(crate) fn parse_damaged(name: &str) -> Option<u64> {
    parse_number(name.strip_suffix(".damaged")?)
}

fn parse_number(digits: &str) -> Option<u64> {
    let is_padded = digits.len() == 8 || (digits.len() > 8 && !digits.starts_with('0'));
    let is_number = digits.len() <= 18 && digits.bytes().all(|byte| byte.is_ascii_digit());
    (is_padded && is_number).then(|| digits.parse().ok())?
}
