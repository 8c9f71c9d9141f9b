//! The areas of the REST API that this crate implements.

mod group0;
mod membership;

pub use group0::Group0Admin;
pub use membership::MembershipAdmin;
