//! A value that was bound to a marker.

/// A value, null or unset: a client's binding for a marker, or the result of a term that uses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound<T> {
    /// Serialized bytes.
    Value(T),
    /// A null, which deletes what it is written to.
    Null,
    /// Nothing, on purpose: the statement acts as if the column was not named.
    Unset,
}

impl<T> Bound<T> {
    /// The bytes; `None` if null or unset.
    #[must_use]
    pub fn value(self) -> Option<T> {
        match self {
            Self::Value(bytes) => Some(bytes),
            Self::Null | Self::Unset => None,
        }
    }

    /// The same in another form.
    #[inline]
    #[must_use]
    pub fn map<U>(self, form: impl FnOnce(T) -> U) -> Bound<U> {
        match self {
            Self::Value(bytes) => Bound::Value(form(bytes)),
            Self::Null => Bound::Null,
            Self::Unset => Bound::Unset,
        }
    }
}

impl<T: AsRef<[u8]>> Bound<T> {
    /// The same, borrowed.
    #[inline]
    #[must_use]
    pub fn view(&self) -> Bound<&[u8]> {
        match self {
            Self::Value(bytes) => Bound::Value(bytes.as_ref()),
            Self::Null => Bound::Null,
            Self::Unset => Bound::Unset,
        }
    }
}
