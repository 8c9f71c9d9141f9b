//! Messages between members, in our own bytes.
//!
//! Decoding rejects whatever a member of the library could trip over: messages that are not for the network,
//! entries that do not follow each other, counts beyond the bytes.

use bytes::Bytes;
use raft::eraftpb::{Entry, EntryType, Message, MessageType};

use crate::codec::{
    DecodeError, Reader, corrupt, read_entry, read_snapshot, write_bytes, write_entry,
    write_snapshot, write_varint,
};
use crate::entry::{LogEntry, Snapshot};
use crate::id::MemberId;

/// The first byte of a message.
const FORMAT: u8 = 1;
/// Entries in one message, at most.
const ENTRIES_MAX: usize = 1 << 20;

/// No term or index comes near this.
const INDEX_LIMIT: u64 = 1 << 62;

/// A message from one member of a group to another.
#[derive(Clone, Debug, PartialEq)]
pub struct PeerMessage(pub(crate) Message);

/// Kinds that travel. Proposals do not: they go to the leader by a call of their own.
const KINDS: [(MessageType, u8); 12] = [
    (MessageType::MsgAppend, 1),
    (MessageType::MsgAppendResponse, 2),
    (MessageType::MsgRequestVote, 3),
    (MessageType::MsgRequestVoteResponse, 4),
    (MessageType::MsgSnapshot, 5),
    (MessageType::MsgHeartbeat, 6),
    (MessageType::MsgHeartbeatResponse, 7),
    (MessageType::MsgTimeoutNow, 8),
    (MessageType::MsgReadIndex, 9),
    (MessageType::MsgReadIndexResp, 10),
    (MessageType::MsgRequestPreVote, 11),
    (MessageType::MsgRequestPreVoteResponse, 12),
];

/// What a receiver that agrees responds to each kind.
const AGREEING_RESPONSES: [(MessageType, MessageType); 6] = [
    (
        MessageType::MsgRequestPreVote,
        MessageType::MsgRequestPreVoteResponse,
    ),
    (
        MessageType::MsgRequestVote,
        MessageType::MsgRequestVoteResponse,
    ),
    (MessageType::MsgAppend, MessageType::MsgAppendResponse),
    (MessageType::MsgSnapshot, MessageType::MsgAppendResponse),
    (MessageType::MsgHeartbeat, MessageType::MsgAppendResponse),
    (MessageType::MsgHeartbeat, MessageType::MsgHeartbeatResponse),
];

fn kind_byte(kind: MessageType) -> Option<u8> {
    KINDS
        .iter()
        .find(|(known, _)| *known == kind)
        .map(|(_, byte)| *byte)
}

impl PeerMessage {
    /// `None` for kinds that do not travel.
    pub(crate) fn new(message: Message) -> Option<Self> {
        kind_byte(message.get_msg_type()).map(|_| Self(message))
    }

    /// The responses of a receiver that grants every vote, and has the sender's log up to an index.
    pub(crate) fn agreeing_responses(&self, index: u64) -> Vec<Message> {
        let request = &self.0;
        let response = |kind: MessageType| {
            let mut response = Message::default();
            response.set_msg_type(kind);
            (response.from, response.to) = (request.to, request.from);
            (response.term, response.index) = (request.term, index);
            response.context.clone_from(&request.context);
            response
        };
        let responses = AGREEING_RESPONSES.iter();
        let responses = responses.filter(|(kind, _)| *kind == request.get_msg_type());
        responses.map(|(_, kind)| response(*kind)).collect()
    }

    /// Who it is for.
    #[must_use]
    pub fn to(&self) -> Option<MemberId> {
        MemberId::new(self.0.to)
    }

    /// Who sent it.
    #[must_use]
    pub fn from(&self) -> Option<MemberId> {
        MemberId::new(self.0.from)
    }

    /// Whether it responds to an append or a heartbeat, and so asks nothing of an idle leader.
    #[must_use]
    pub fn is_response(&self) -> bool {
        !self.0.reject
            && matches!(
                self.0.get_msg_type(),
                MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse
            )
    }

    /// For a heartbeat: an index that its recipient has acknowledged as durable, and that is committed.
    #[must_use]
    pub fn acknowledged_index(&self) -> Option<u64> {
        (self.0.get_msg_type() == MessageType::MsgHeartbeat).then_some(self.0.commit)
    }

    /// The entries that its receiver is to append.
    pub fn entries(&self) -> impl ExactSizeIterator<Item = LogEntry> {
        let is_append = self.0.get_msg_type() == MessageType::MsgAppend;
        let entries = if is_append { self.0.get_entries() } else { &[] };
        entries.iter().map(LogEntry::from_proto)
    }

    /// Whether it offers a snapshot.
    #[must_use]
    pub fn has_snapshot(&self) -> bool {
        self.0.get_msg_type() == MessageType::MsgSnapshot
    }

    /// Whether it brings commands for the log, and not only changes of members or a new leader's empty entry.
    #[must_use]
    pub fn has_commands(&self) -> bool {
        let is_command = |entry: &Entry| {
            entry.get_entry_type() == EntryType::EntryNormal && !entry.data.is_empty()
        };
        self.0.get_msg_type() == MessageType::MsgAppend && self.0.entries.iter().any(is_command)
    }

    /// Whether a leader asks its receiver to take over.
    #[must_use]
    pub fn transfers_leadership(&self) -> bool {
        self.0.get_msg_type() == MessageType::MsgTimeoutNow
    }

    /// The snapshot that it carries.
    pub(crate) fn snapshot(&self) -> Option<Snapshot> {
        self.has_snapshot()
            .then(|| Snapshot::from_proto(self.0.get_snapshot()))
    }

    /// The message as it travels, behind a format byte.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode_into(&mut out);
        out
    }

    /// Appends what [`PeerMessage::encode`] returns.
    pub fn encode_into(&self, out: &mut Vec<u8>) {
        let message = &self.0;
        // No kind has the number 0, so nobody takes a message that should not travel.
        out.extend([FORMAT, kind_byte(message.get_msg_type()).unwrap_or(0)]);
        for number in [
            message.to,
            message.from,
            message.term,
            message.log_term,
            message.index,
            message.commit,
            message.commit_term,
            message.request_snapshot,
            u64::from(message.reject),
            message.reject_hint,
        ] {
            write_varint(out, number);
        }
        write_bytes(out, &message.context);
        match message.get_msg_type() {
            MessageType::MsgSnapshot => {
                write_snapshot(out, &Snapshot::from_proto(message.get_snapshot()));
            }
            MessageType::MsgReadIndex | MessageType::MsgReadIndexResp => {
                let context = message.entries.first().map(|entry| entry.data.clone());
                write_bytes(out, &context.unwrap_or_default());
            }
            _ => {
                write_varint(out, message.entries.len() as u64);
                for entry in &message.entries {
                    write_entry(out, &LogEntry::from_proto(entry));
                }
            }
        }
    }

    /// Reads what [`PeerMessage::encode`] wrote; entries share the buffer.
    ///
    /// # Errors
    /// [`DecodeError`] if the bytes are anything else.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        if reader.byte("message format")? != FORMAT {
            return corrupt("message format");
        }
        let kind = reader.byte("message kind")?;
        let Some((kind, _)) = KINDS.iter().find(|(_, byte)| *byte == kind) else {
            return corrupt("message kind");
        };
        let mut message = Message::default();
        message.set_msg_type(*kind);
        message.to = reader.member("message recipient")?.get();
        message.from = reader.member("message sender")?.get();
        message.term = reader.varint("term")?;
        message.log_term = reader.varint("term")?;
        message.index = reader.varint("index")?;
        message.commit = reader.varint("index")?;
        message.commit_term = reader.varint("term")?;
        message.request_snapshot = reader.varint("index")?;
        let numbers = [
            message.term,
            message.log_term,
            message.index,
            message.commit,
            message.commit_term,
        ];
        if numbers.into_iter().any(|number| number >= INDEX_LIMIT) {
            return corrupt("term or index");
        }
        message.reject = match reader.byte("boolean")? {
            0 => false,
            1 => true,
            _ => return corrupt("boolean"),
        };
        message.reject_hint = reader.varint("index")?;
        message.context = reader.bytes("context")?;
        match kind {
            MessageType::MsgSnapshot => {
                let snapshot = read_snapshot(&mut reader)?;
                if snapshot.index == 0 || snapshot.members.voters.is_empty() {
                    return corrupt("snapshot (no index or no voters)");
                }
                message.set_snapshot(snapshot.to_proto());
            }
            MessageType::MsgReadIndex | MessageType::MsgReadIndexResp => {
                let entry = Entry {
                    data: reader.bytes("read context")?,
                    ..Default::default()
                };
                message.set_entries(vec![entry].into());
            }
            _ => read_entries(&mut reader, &mut message)?,
        }
        reader.end("message")?;
        check_term(&message)?;
        Ok(Self(message))
    }
}

/// Entries must follow what the message says comes before them.
fn read_entries(reader: &mut Reader, message: &mut Message) -> Result<(), DecodeError> {
    let count = reader.count(ENTRIES_MAX, "entries")?;
    if count > 0 && message.get_msg_type() != MessageType::MsgAppend {
        return corrupt("message (entries outside an append)");
    }
    let (mut index, mut term) = (message.index, message.log_term);
    let mut entries = Vec::new();
    for _ in 0..count {
        let entry = read_entry(reader)?;
        if index.checked_add(1) != Some(entry.index)
            || entry.term < term
            || entry.term > message.term
        {
            return corrupt("entry sequence");
        }
        (index, term) = (entry.index, entry.term);
        entries.push(entry.to_proto());
    }
    message.set_entries(entries.into());
    Ok(())
}

/// Reads have no term, and all other messages have one. The library panics on either mistake.
fn check_term(message: &Message) -> Result<(), DecodeError> {
    match (
        message.get_msg_type() == MessageType::MsgReadIndex,
        message.term,
    ) {
        (false, 0) => corrupt("message (no term)"),
        (true, 1..) => corrupt("message (a read with a term)"),
        (false, 1..) | (true, 0) => Ok(()),
    }
}
