//! The integration tests of this crate, as one program, so that they are linked once.

mod cassandra_protocol;
mod golden;
mod malformed;
mod roundtrip;
mod scylla_cql;
mod support;
