//! The bugs that a simulation can inject into this crate.

node_env::declare_bugs! {
    /// A view check resumes where one of its nodes has got to, although others are behind.
    ResumeCheckOfFastestNode,
    /// A page of a view build counts for all lower tokens, which other shards may still be building.
    ReportUnbuiltParts,
}
