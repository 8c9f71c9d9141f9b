//! `int_as_blob`, `blob_as_int` and the like: bytes as they are.

use cql_types::{CqlType, validate};

use super::function::{Function, FunctionResult, Invocation, ParameterType, ReturnType};
use crate::error::PlanError;

/// Two functions a type, each with its old spelling.
macro_rules! conversions {
    ($($ty:ident: $to:literal $old_to:literal $from:literal $old_from:literal;)*) => {
        &[$(
            Function::new(
                &[$to, $old_to],
                &[ParameterType::Is(CqlType::$ty)],
                ReturnType::Is(CqlType::Blob),
                as_is,
            ),
            Function::new(
                &[$from, $old_from],
                &[ParameterType::Is(CqlType::Blob)],
                ReturnType::Is(CqlType::$ty),
                checked,
            ),
        )*]
    };
}

pub(super) static TABLE: &[Function] = conversions! {
    Ascii: "ascii_as_blob" "asciiasblob" "blob_as_ascii" "blobasascii";
    BigInt: "bigint_as_blob" "bigintasblob" "blob_as_bigint" "blobasbigint";
    Boolean: "boolean_as_blob" "booleanasblob" "blob_as_boolean" "blobasboolean";
    Counter: "counter_as_blob" "counterasblob" "blob_as_counter" "blobascounter";
    Date: "date_as_blob" "dateasblob" "blob_as_date" "blobasdate";
    Decimal: "decimal_as_blob" "decimalasblob" "blob_as_decimal" "blobasdecimal";
    Double: "double_as_blob" "doubleasblob" "blob_as_double" "blobasdouble";
    Duration: "duration_as_blob" "durationasblob" "blob_as_duration" "blobasduration";
    Float: "float_as_blob" "floatasblob" "blob_as_float" "blobasfloat";
    Inet: "inet_as_blob" "inetasblob" "blob_as_inet" "blobasinet";
    Int: "int_as_blob" "intasblob" "blob_as_int" "blobasint";
    SmallInt: "smallint_as_blob" "smallintasblob" "blob_as_smallint" "blobassmallint";
    Text: "text_as_blob" "textasblob" "blob_as_text" "blobastext";
    Text: "varchar_as_blob" "varcharasblob" "blob_as_varchar" "blobasvarchar";
    Time: "time_as_blob" "timeasblob" "blob_as_time" "blobastime";
    Timestamp: "timestamp_as_blob" "timestampasblob" "blob_as_timestamp" "blobastimestamp";
    TimeUuid: "timeuuid_as_blob" "timeuuidasblob" "blob_as_timeuuid" "blobastimeuuid";
    TinyInt: "tinyint_as_blob" "tinyintasblob" "blob_as_tinyint" "blobastinyint";
    Uuid: "uuid_as_blob" "uuidasblob" "blob_as_uuid" "blobasuuid";
    Varint: "varint_as_blob" "varintasblob" "blob_as_varint" "blobasvarint";
};

fn as_is(given: &Invocation<'_>) -> FunctionResult {
    Ok(given.value(0).map(<[u8]>::to_vec))
}

fn checked(given: &Invocation<'_>) -> FunctionResult {
    let Some(bytes) = given.value(0) else {
        return Ok(None);
    };
    match validate(given.returns, bytes) {
        Ok(()) => Ok(Some(bytes.to_vec())),
        Err(error) => Err(PlanError::invalid(format!(
            "these bytes are not a valid binary representation for type {}: {error}",
            given.returns
        ))),
    }
}
