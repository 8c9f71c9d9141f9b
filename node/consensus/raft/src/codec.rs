//! Bytes of entries, members and snapshots: ours, so that nothing from the network or the disk meets protobuf.
//!
//! Little documents of LEB128 numbers and length-prefixed byte strings, each behind a format byte of its owner.
//! Decoding is bounded: no count is believed beyond the bytes that are there.

mod primitive;

pub use primitive::DecodeError;
pub(crate) use primitive::{Reader, corrupt, write_bytes, write_varint};

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::entry::{LogEntry, Payload, Snapshot};
use crate::id::MemberId;
use crate::members::{MEMBERS_MAX, MemberStep, Members, MembersChange};

fn write_set(out: &mut Vec<u8>, set: &BTreeSet<MemberId>) {
    write_varint(out, set.len() as u64);
    for member in set {
        write_varint(out, member.get());
    }
}

fn read_set(reader: &mut Reader) -> Result<BTreeSet<MemberId>, DecodeError> {
    let count = reader.count(MEMBERS_MAX, "members")?;
    (0..count).map(|_| reader.member("member")).collect()
}

pub(crate) fn write_members(out: &mut Vec<u8>, members: &Members) {
    write_set(out, &members.voters);
    write_set(out, &members.learners);
    write_set(out, &members.outgoing);
    write_set(out, &members.next_learners);
}

pub(crate) fn read_members(reader: &mut Reader) -> Result<Members, DecodeError> {
    Ok(Members {
        voters: read_set(reader)?,
        learners: read_set(reader)?,
        outgoing: read_set(reader)?,
        next_learners: read_set(reader)?,
    })
}

const EMPTY: u8 = 0;
const COMMAND: u8 = 1;
const MEMBERS: u8 = 2;

pub(crate) fn write_change(out: &mut Vec<u8>, change: &MembersChange) {
    write_varint(out, change.steps.len() as u64);
    for step in &change.steps {
        let (kind, member) = match step {
            MemberStep::AddVoter(member) => (0, member),
            MemberStep::AddLearner(member) => (1, member),
            MemberStep::Remove(member) => (2, member),
        };
        out.push(kind);
        write_varint(out, member.get());
    }
    write_bytes(out, &change.context);
}

pub(crate) fn read_change(reader: &mut Reader) -> Result<MembersChange, DecodeError> {
    let count = reader.count(MEMBERS_MAX, "change step count")?;
    let mut steps = Vec::with_capacity(count);
    for _ in 0..count {
        let kind = reader.byte("change step")?;
        let member = reader.member("change step")?;
        steps.push(match kind {
            0 => MemberStep::AddVoter(member),
            1 => MemberStep::AddLearner(member),
            2 => MemberStep::Remove(member),
            _ => return corrupt("change step"),
        });
    }
    Ok(MembersChange {
        steps,
        context: reader.bytes("change context")?,
    })
}

impl Payload {
    /// The bytes of what an entry holds, for storing beside its index and term.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = match self {
            // Its kind and its length come first.
            Self::Command(data) => Vec::with_capacity(1 + 10 + data.len()),
            Self::Empty | Self::Members(_) => Vec::new(),
        };
        self.write(&mut out);
        out
    }

    /// Reads what [`Payload::encode`] wrote.
    ///
    /// # Errors
    /// [`DecodeError`] if the bytes are anything else.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let payload = Self::read(&mut reader)?;
        reader.end("entry")?;
        Ok(payload)
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Empty => out.push(EMPTY),
            Self::Command(data) => {
                out.push(COMMAND);
                write_bytes(out, data);
            }
            Self::Members(change) => {
                out.push(MEMBERS);
                write_change(out, change);
            }
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
        match reader.byte("entry kind")? {
            EMPTY => Ok(Self::Empty),
            COMMAND => Ok(Self::Command(reader.bytes("command")?)),
            MEMBERS => Ok(Self::Members(read_change(reader)?)),
            _ => corrupt("entry kind"),
        }
    }
}

pub(crate) fn write_entry(out: &mut Vec<u8>, entry: &LogEntry) {
    write_varint(out, entry.index);
    write_varint(out, entry.term);
    entry.payload.write(out);
}

pub(crate) fn read_entry(reader: &mut Reader) -> Result<LogEntry, DecodeError> {
    Ok(LogEntry {
        index: reader.varint("index")?,
        term: reader.varint("term")?,
        payload: Payload::read(reader)?,
    })
}

pub(crate) fn write_snapshot(out: &mut Vec<u8>, snapshot: &Snapshot) {
    write_varint(out, snapshot.index);
    write_varint(out, snapshot.term);
    write_members(out, &snapshot.members);
    write_bytes(out, &snapshot.data);
}

pub(crate) fn read_snapshot(reader: &mut Reader) -> Result<Snapshot, DecodeError> {
    Ok(Snapshot {
        index: reader.varint("snapshot index")?,
        term: reader.varint("snapshot term")?,
        members: read_members(reader)?,
        data: reader.bytes("snapshot data")?,
    })
}

impl Members {
    /// The bytes, for storing.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        write_members(&mut out, self);
        out
    }

    /// Reads what [`Members::encode`] wrote.
    ///
    /// # Errors
    /// [`DecodeError`] if the bytes are anything else.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let members = read_members(&mut reader)?;
        reader.end("members")?;
        Ok(members)
    }
}
