//! The stored form of the `cdc` option, which ScyllaDB's consumers parse.

use cql_schema::cdc::{from_extension, to_extension};
use cql_schema::{CdcOptions, MAX_TTL_SECONDS, Preimage};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;

#[test]
fn lengths_are_little_endian_and_the_ttl_is_always_there() {
    let mut options = CdcOptions::default();
    assert_eq!(to_extension(options), None);
    options.enabled = true;
    let expected = b"\x05\0\0\0\
        \x05\0\0\0delta\x04\0\0\0full\
        \x07\0\0\0enabled\x04\0\0\0true\
        \x09\0\0\0postimage\x05\0\0\0false\
        \x08\0\0\0preimage\x05\0\0\0false\
        \x03\0\0\0ttl\x05\0\0\x0086400";
    assert_eq!(to_extension(options).unwrap(), expected);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn only_the_written_bytes_give_the_option_back(
        preimage in select(vec![Preimage::Off, Preimage::Written, Preimage::Full]),
        (postimage, keys_only, place) in any::<(bool, bool, Index)>(),
        ttl in 0..=MAX_TTL_SECONDS,
        flipped in 1..=u8::MAX,
    ) {
        let options = CdcOptions { enabled: true, preimage, postimage, keys_only, ttl };
        let mut bytes = to_extension(options).unwrap();
        prop_assert_eq!(from_extension(&bytes), Some(options));
        prop_assert_eq!(from_extension(&bytes[..place.index(bytes.len())]), None);
        *place.get_mut(&mut bytes) ^= flipped;
        prop_assert_ne!(from_extension(&bytes), Some(options));
    }
}
