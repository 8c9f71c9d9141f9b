//! Why a location or an object cannot be used. The remedies differ, and that for damage would destroy any other object.

/// The kind of an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The object, the directory or the keyring does not exist.
    Missing,
    /// It was read, and is not what was written.
    Damaged,
    /// This object is of no use here, but may be intact: it is of a newer release, or its disk reports an error.
    Unusable,
    /// The object's storage class allows no reads.
    Archived,
    /// The location is encrypted, and none of the given keys opens it.
    WrongKey,
    /// Keys were given, but the location is not encrypted.
    NotEncrypted,
    /// The settings, the credentials or a full disk forbid the request, so a repetition fails too until somebody acts.
    Refused,
    /// The network or the server has failed, and the request may succeed later. A write may have taken effect all the same.
    Unreachable,
}

impl Fault {
    /// Whether it is about one object, so that others may still be read.
    #[must_use]
    pub const fn is_of_object(self) -> bool {
        match self {
            Self::Missing | Self::Damaged | Self::Unusable | Self::Archived => true,
            Self::WrongKey | Self::NotEncrypted | Self::Refused | Self::Unreachable => false,
        }
    }
}

/// A failure, with a message that has no credentials and no keys.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The kind of the error.
    pub fault: Fault,
    /// The location or the object, the cause, and the remedy if there is one.
    pub message: String,
}

impl Error {
    /// An error with this message.
    pub fn new(fault: Fault, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { fault, message }
    }

    pub(crate) fn refused(message: impl Into<String>) -> Self {
        Self::new(Fault::Refused, message)
    }

    pub(crate) fn too_long() -> Self {
        Self::new(Fault::Damaged, "it is damaged: it is too long")
    }

    /// Begins the message with the name of a location or an object.
    pub(crate) fn about(self, subject: &str) -> Self {
        Self::new(self.fault, format!("{subject}: {}", self.message))
    }
}

impl From<Error> for String {
    fn from(error: Error) -> Self {
        error.message
    }
}
