//! The commands of group 0, as stored in the Raft log.
//!
//! CBOR with the names of fields, so that another version of the program skips what it does not know; a change that must
//! not be skipped gets a new format number.

use cql_mutation::{DecodeError, Mutation};
use cql_types::{HostId, Space, TableId, Uuid, timeuuid_micros};
use node_rpc::body::{self, BadBody};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use system_tables::{Group0Rows, catalog};

use crate::rows::history;

/// The bytes of a command that may be proposed, at most.
///
/// Entries of older directories have up to 16 MiB, and are read.
pub(crate) const COMMAND_MAX: usize = 4 << 20;

/// The format of a command. Those of format 0 did not say which spaces they truncate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// Written until all nodes know format 2.
    One = 1,
    /// The same fields. A version that would skip unknown tables or values rejects this format, and stops.
    Two = 2,
}

/// A group 0 change: applied whole, or not at all.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Command {
    pub(crate) format: Format,
    /// The state that it was made from; another one at the time of applying makes it a no-op.
    pub(crate) prev_state_id: Option<Uuid>,
    /// The state that it makes.
    pub(crate) new_state_id: Uuid,
    /// The node that proposed it.
    pub(crate) creator: HostId,
    /// A description of the command, for the history.
    pub(crate) description: String,
    /// Rows of group 0 tables.
    pub(crate) rows: Group0Rows,
    /// The changes to the creator's spaces.
    pub(crate) spaces: Vec<SpaceChange>,
}

/// Where the rows of a table are from now on, and which spaces are discarded.
///
/// The numbers are fixed when the command is proposed: applied late, it truncates what was there then, and nothing newer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SpaceChange {
    /// The table whose space changes.
    pub(crate) table: TableId,
    /// Its new space.
    pub(crate) live: Option<Space>,
    /// The spaces that it had.
    pub(crate) dead: Vec<Space>,
}

/// The form in the log.
#[derive(Serialize, Deserialize)]
struct Encoded {
    #[serde(default)]
    format: u32,
    prev_state_id: Option<ByteBuf>,
    new_state_id: ByteBuf,
    creator: ByteBuf,
    description: String,
    mutations: Vec<ByteBuf>,
    #[serde(default)]
    spaces: Vec<EncodedSpaces>,
}

#[derive(Serialize, Deserialize)]
struct EncodedSpaces {
    table: ByteBuf,
    live: Option<u32>,
    dead: Vec<u32>,
}

/// Why an entry is not a command that this version can apply.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// It is not CBOR, or a field is missing.
    #[error(transparent)]
    Malformed(BadBody),
    /// An id in it has so many bytes.
    #[error("it has an id of {0} bytes instead of 16")]
    InvalidId(usize),
    /// Its state id is not time-based.
    #[error("its state id has no timestamp")]
    InvalidStateId,
    /// A mutation in it is corrupt.
    #[error("it contains a corrupt mutation: {0}")]
    Mutation(DecodeError),
    /// It writes to a table that this version does not replicate.
    #[error("it writes to the unknown table {}", .0.0)]
    UnknownTable(TableId),
    /// It writes to a column that this version does not know.
    #[error("it writes to the unknown column {number} of {table}")]
    UnknownColumn {
        /// The table, with its keyspace.
        table: String,
        /// The number of the column.
        number: u16,
    },
    /// An older version, which persisted commands before it applied them, has left it unapplied.
    #[error("an older version left it unapplied: {description}")]
    Obsolete {
        /// Its description.
        description: String,
    },
    /// A newer version wrote it, and it must not be skipped.
    #[error("it has the unknown format {format}")]
    UnknownFormat {
        /// Its format.
        format: u32,
    },
}

fn id(uuid: &Uuid) -> ByteBuf {
    ByteBuf::from(uuid.as_bytes().to_vec())
}

fn read_id(bytes: &[u8]) -> Result<Uuid, CommandError> {
    Uuid::from_slice(bytes).map_err(|_| CommandError::InvalidId(bytes.len()))
}

/// Rejects cells that this version would store and never read.
fn check_columns(mutation: &Mutation) -> Result<(), CommandError> {
    let table = catalog::find(mutation.table).ok_or(CommandError::UnknownTable(mutation.table))?;
    let declaration = table.declaration();
    let update = &mutation.update;
    let rows = update.rows.iter().map(|(_, row)| row);
    let mut cells = rows
        .chain(&update.static_row)
        .flat_map(|row| row.as_ref().cells());
    match cells.find(|(number, _)| !declaration.has_column(*number)) {
        None => Ok(()),
        Some((number, _)) => Err(CommandError::UnknownColumn {
            table: format!("{}.{}", declaration.keyspace, declaration.name),
            number: number.0,
        }),
    }
}

impl Command {
    /// The bytes for the log.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mutations = self.rows.mutations().iter().map(|mutation| {
            let mut out = Vec::with_capacity(mutation.encoded_len());
            mutation.encode(&mut out);
            ByteBuf::from(out)
        });
        let spaces = self.spaces.iter().map(|change| EncodedSpaces {
            table: id(&change.table.0),
            live: change.live.map(|space| space.0),
            dead: change.dead.iter().map(|space| space.0).collect(),
        });
        let encoded = Encoded {
            format: self.format as u32,
            prev_state_id: self.prev_state_id.as_ref().map(id),
            new_state_id: id(&self.new_state_id),
            creator: id(&self.creator.0),
            description: self.description.clone(),
            mutations: mutations.collect(),
            spaces: spaces.collect(),
        };
        body::to_bytes(&encoded)
    }

    /// Reads what [`Command::encode`] wrote.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, CommandError> {
        let encoded: Encoded = body::from_bytes(bytes).map_err(CommandError::Malformed)?;
        let format = match encoded.format {
            0 => {
                return Err(CommandError::Obsolete {
                    description: history::description(&encoded.description),
                });
            }
            1 => Format::One,
            2 => Format::Two,
            format => return Err(CommandError::UnknownFormat { format }),
        };
        let mutations: Vec<Mutation> = encoded
            .mutations
            .iter()
            .map(|bytes| Mutation::decode(bytes).map_err(CommandError::Mutation))
            .collect::<Result<_, _>>()?;
        mutations.iter().try_for_each(check_columns)?;
        let new_state_id = read_id(&encoded.new_state_id)?;
        if timeuuid_micros(&new_state_id).is_none() {
            return Err(CommandError::InvalidStateId);
        }
        Ok(Self {
            format,
            prev_state_id: encoded
                .prev_state_id
                .map(|bytes| read_id(&bytes))
                .transpose()?,
            new_state_id,
            creator: HostId(read_id(&encoded.creator)?),
            description: encoded.description,
            rows: Group0Rows::decoded(mutations).map_err(CommandError::UnknownTable)?,
            spaces: encoded
                .spaces
                .into_iter()
                .map(|change| {
                    Ok(SpaceChange {
                        table: TableId(read_id(&change.table)?),
                        live: change.live.map(Space),
                        dead: change.dead.into_iter().map(Space).collect(),
                    })
                })
                .collect::<Result<_, CommandError>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use cql_types::timeuuid_from;

    use super::*;

    fn command() -> Command {
        Command {
            format: Format::One,
            prev_state_id: Some(Uuid::from_u128(1)),
            new_state_id: timeuuid_from(1, [1; 6], 0),
            creator: HostId(Uuid::from_u128(3)),
            description: "TRUNCATE t".to_owned(),
            rows: Group0Rows::default(),
            spaces: vec![SpaceChange {
                table: TableId(Uuid::from_u128(4)),
                live: Some(Space(1_025)),
                dead: vec![Space(1_024)],
            }],
        }
    }

    #[test]
    fn commands_come_back_as_they_were() {
        for format in [Format::One, Format::Two] {
            let command = Command {
                format,
                ..command()
            };
            assert_eq!(Command::decode(&command.encode()).unwrap(), command);
        }
    }

    #[test]
    fn corrupt_bytes_are_rejected() {
        let bytes = command().encode();
        for cut in 0..bytes.len() {
            assert!(Command::decode(&bytes[..cut]).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn a_command_that_must_not_be_skipped_is_named() {
        // CBOR: the field `format`, then its value.
        let mut bytes = command().encode();
        let at = bytes
            .windows(7)
            .position(|name| name == b"fformat")
            .unwrap()
            + 7;
        bytes[at] = 3;
        let error = Command::decode(&bytes).unwrap_err();
        assert!(matches!(error, CommandError::UnknownFormat { format: 3 }));
        bytes[at] = 0;
        let error = Command::decode(&bytes).unwrap_err();
        assert!(
            matches!(error, CommandError::Obsolete { description } if description == "TRUNCATE t")
        );
    }
}
