//! Encrypted commit log segments: their header, key block and frames.

use std::path::Path;
use std::sync::Arc;

use encryption::{KeyHeader, Keyring};
use node_commitlog::frame::{self, Kind};
use node_commitlog::reader::{KnownLog, LogReader, OnMissing};
use node_commitlog::segment::{HEADER, KEY_BLOCK, SegmentHeader};
use node_commitlog::{DirectoryId, LogId, LogLocation};
use node_env::{Files, SimFiles, SyncPoint};

const OWNER: DirectoryId = DirectoryId::from_bytes([7; 16]);
const LOG: u64 = 1 << 32;
const SALT: u64 = 1;
const SYNC: SyncPoint = SyncPoint("fuzz");

/// The number of frames that a replay takes from a segment before it ends or fails.
fn replay(keyring: &Arc<Keyring>, segment: &[u8]) -> usize {
    let (directory, id) = (Path::new("/log"), LogId::from_number(LOG));
    let files: Arc<dyn Files> = Arc::new(SimFiles::new());
    let written = files
        .create_dir_all(directory, SYNC)
        .and_then(|()| files.create(&directory.join(id.file_name(1)), 0, SYNC))
        .and_then(|file| file.write_at(0, segment));
    written.expect("the simulated disk works");
    let location = LogLocation {
        files,
        directory: directory.to_owned(),
        owner: OWNER,
        id,
        keyring: Some(Arc::clone(keyring)),
    };
    let mut frames = 0;
    if let Ok(mut log) = LogReader::open(&location, KnownLog::default(), OnMissing::Fail) {
        while let Ok(Some(_)) = log.next() {
            frames += 1;
        }
    }
    frames
}

/// A key block and a frame, both with right checksums.
fn sealed(key: &[u8; KeyHeader::LEN], body: &[u8]) -> Vec<u8> {
    let mut bytes = key.to_vec();
    bytes.extend_from_slice(&crc32fast::hash(key).to_le_bytes());
    bytes.resize(KEY_BLOCK, 0);
    let mut first = Vec::new();
    frame::append(&mut first, 1, Kind::Encrypted, &[], |out| {
        out.extend_from_slice(body);
    });
    frame::seal(&mut first, &[], SALT, 0).expect("the frame is whole");
    bytes.append(&mut first);
    bytes
}

/// Any bytes as a segment, as all behind its header, and as a key and a body. No frame passes for an encrypted one.
pub(crate) fn segment(bytes: &[u8]) {
    let keyring = Arc::new(Keyring::seeded(1));
    replay(&keyring, bytes);
    let known = keyring.file_key("commitlog").header().to_bytes();
    let mut rests = vec![bytes.to_vec(), sealed(&known, bytes)];
    if let Some((key, body)) = bytes.split_first_chunk::<{ KeyHeader::LEN }>() {
        rests.push(sealed(key, body));
    }
    for rest in rests {
        let header = SegmentHeader {
            log: LOG,
            number: 1,
            salt: SALT,
            length: (HEADER + rest.len()) as u64,
            is_encrypted: true,
        };
        let segment = [header.encode(OWNER).as_slice(), rest.as_slice()].concat();
        assert_eq!(replay(&keyring, &segment), 0, "a forged frame was replayed");
    }
}
