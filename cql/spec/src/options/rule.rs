//! The allowed values of a sub-option.

/// A sub-option and its values.
pub type SubOption = (&'static str, Rule);

/// The values of a sub-option, which are texts.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Rule {
    /// Whatever stands there.
    Any,
    /// `true` or `false`, in any case.
    Boolean,
    /// A whole number of 32 bits, at least this.
    Whole(i32),
    /// A number in a range.
    Number(f64, f64),
    /// One of these words, in this spelling.
    Word(&'static [&'static str]),
    /// One of these words, in any case.
    AnyCase(&'static [&'static str]),
    /// A size such as `1GiB`, at least this many bytes.
    Size(f64),
    /// A list such as `T4, N, L10, -2`.
    Scaling,
    /// From 0 to 1, or a percentage.
    Share,
}
