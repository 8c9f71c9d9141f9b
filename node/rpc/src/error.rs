//! Call errors, and whether the call may have been carried out anyway.

use std::fmt;

/// Why a peer gives no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// It does not know the verb, being of an older version. Nothing was done.
    UnknownVerb,
    /// It does not want to, and says why. Nothing was done.
    Refused(String),
    /// The time of the call was over before it was done.
    Late,
}

impl Failure {
    /// The longest reason that goes over the wire.
    const WHY_MAX: usize = 512;

    /// Its number on the wire, and the words that follow.
    pub(crate) fn to_parts(&self) -> (u16, &[u8]) {
        match self {
            Self::UnknownVerb => (1, b""),
            Self::Refused(why) => {
                let end = why.floor_char_boundary(Self::WHY_MAX);
                (2, why.as_bytes().get(..end).unwrap_or_default())
            }
            Self::Late => (3, b""),
        }
    }

    /// A reason that only later versions give is taken for the one that promises least.
    pub(crate) fn from_parts(number: u16, why: &[u8]) -> Self {
        match number {
            1 => Self::UnknownVerb,
            2 => Self::Refused(String::from_utf8_lossy(why).into_owned()),
            _ => Self::Late,
        }
    }
}

/// Why a call has no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallError {
    /// It was not sent: nothing was done.
    NotSent(String),
    /// The peer says so.
    Failed(Failure),
    /// No answer came in time.
    Late,
    /// The connection ended before the answer came.
    Lost(String),
}

impl CallError {
    /// Whether the peer may have done what was asked.
    #[must_use]
    pub fn may_be_done(&self) -> bool {
        match self {
            Self::NotSent(_) | Self::Failed(Failure::UnknownVerb | Failure::Refused(_)) => false,
            Self::Failed(Failure::Late) | Self::Late | Self::Lost(_) => true,
        }
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotSent(why) => write!(f, "not sent: {why}"),
            Self::Failed(Failure::UnknownVerb) => {
                f.write_str("the other node has an older version, which cannot do this; upgrade it")
            }
            Self::Failed(Failure::Refused(why)) => write!(f, "the other node refuses: {why}"),
            Self::Failed(Failure::Late) | Self::Late => {
                f.write_str("no answer came in time; it may have been done")
            }
            Self::Lost(why) => write!(
                f,
                "the connection ended before the answer came ({why}); it may have been done"
            ),
        }
    }
}

impl std::error::Error for CallError {}
