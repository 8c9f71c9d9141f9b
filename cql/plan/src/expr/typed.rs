//! Terms with their types, and which types are assignable to which.

use cql_types::CqlType;

use crate::expr::term::Term;

/// A term that has a type of its own.
#[derive(Debug, Clone)]
pub(crate) struct Typed<C> {
    pub(crate) term: Term<C>,
    pub(crate) ty: CqlType,
}

/// Whether a value of one type may stand where the other is expected; its bytes stay as they are.
pub(crate) fn assignable(from: &CqlType, to: &CqlType) -> bool {
    use CqlType as Ty;
    from == to
        || matches!(
            (from, to),
            (Ty::TimeUuid, Ty::Uuid)
                | (Ty::Ascii, Ty::Text)
                | (_, Ty::Blob)
                | (Ty::BigInt, Ty::Timestamp)
                | (Ty::Timestamp, Ty::BigInt)
                | (Ty::Int | Ty::BigInt | Ty::Timestamp, Ty::Varint)
        )
        || from.freeze() == to.freeze()
}
