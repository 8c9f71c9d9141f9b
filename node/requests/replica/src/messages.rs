//! The bodies of the RPC verbs between coordinators and replicas. All releases must agree on these bytes; `testdata/verbs.txt`
//! pins them.

pub mod aggregate;
#[doc(hidden)]
pub mod fuzz;
mod fuzz_updates;
pub mod hints;
pub mod level;
pub(crate) mod mutations;
pub mod read;
pub mod response;
pub mod row_digest;
pub mod traced;
pub mod update;
pub mod write;

#[cfg(test)]
mod tests {
    use node_cluster::ClusterFeature;
    use node_rpc::verb::VERBS;

    /// The RPC crate does not know the cluster, so its verbs name their features. A verb with a
    /// misspelt name would never be sent.
    #[test]
    fn verbs_name_only_known_features() {
        for name in VERBS.iter().filter_map(|verb| verb.feature) {
            assert!(ClusterFeature::NAMES.contains(&name), "{name}");
        }
    }
}
