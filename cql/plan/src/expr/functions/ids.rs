//! New identifiers.

use cql_types::{CqlType, Uuid, timeuuid_from};

use super::function::{Function, FunctionResult, Invocation, ReturnType};
use crate::expr::values::BindContext;

const TIMEUUID: ReturnType = ReturnType::Is(CqlType::TimeUuid);

pub(super) static TABLE: &[Function] = &[
    Function::new(&["now"], &[], TIMEUUID, new_timeuuid),
    Function::new(
        &["current_timeuuid", "currenttimeuuid"],
        &[],
        TIMEUUID,
        new_timeuuid,
    ),
    Function::new(&["uuid"], &[], ReturnType::Is(CqlType::Uuid), random_uuid),
];

/// A timeuuid of the node's time. The statements of a batch share that time, and their ids ascend by the 16 bits after it.
fn new_timeuuid(given: &Invocation<'_>) -> FunctionResult {
    let [_, _, mut node @ ..] = random(given.ctx, given.serial).to_be_bytes();
    let [_, low] = given.ctx.statement.to_be_bytes();
    // These bytes compare as signed numbers, so their upper bits are flipped.
    let sequence = (given.ctx.statement >> 2) ^ 0x80;
    // The lowest bit, multicast, says that the node id is not a hardware address.
    node[0] = ((low << 6) ^ 0x80) | (node[0] & 0x3f) | 1;
    let uuid = timeuuid_from(given.ctx.node_time, node, sequence);
    Ok(Some(uuid.as_bytes().to_vec()))
}

fn random_uuid(given: &Invocation<'_>) -> FunctionResult {
    let high = random(given.ctx, given.serial);
    let low = mix(high ^ given.ctx.node_time.cast_unsigned());
    let bits = (u128::from(high) << 64) | u128::from(low);
    let version = (bits & !(0xf << 76)) | (0x4 << 76);
    let uuid = Uuid::from_u128((version & !(0x3 << 62)) | (0x2 << 62));
    Ok(Some(uuid.as_bytes().to_vec()))
}

/// A number for one call of one request.
fn random(ctx: &BindContext, serial: u64) -> u64 {
    mix(mix(ctx.unique).wrapping_add(serial))
}

/// The finalizer of splitmix64.
pub(crate) fn mix(value: u64) -> u64 {
    let mut z = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
