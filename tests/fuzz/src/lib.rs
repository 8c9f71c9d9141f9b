//! Any bytes that a client or another node may send: none may panic. `tests/fuzz/run` looks for new ones, and the test plays the corpus.

mod aggregate;
mod cdc;
mod clients;
mod commitlog;
mod java;
mod keys;
mod logins;
mod options;

use bytes::Bytes;

/// Feeds the target of that name.
///
/// # Panics
/// There is none, or it has a fault.
pub fn feed(target: &str, bytes: &[u8]) {
    match target {
        "frames" => node_rpc::fuzz::frames(bytes),
        "messages" => node_rpc::fuzz::messages(bytes),
        "lz4" => node_rpc::fuzz::lz4(bytes),
        "hello" => node_rpc::fuzz::hello(bytes),
        "bodies" => {
            let bytes = Bytes::copy_from_slice(bytes);
            node_group0::fuzz::bodies(&bytes);
            node_liveness::fuzz::bodies(&bytes);
            node_replica::messages::fuzz::bodies(&bytes);
        }
        "updates" => node_replica::messages::fuzz::updates(&Bytes::copy_from_slice(bytes)),
        "aggregate" => aggregate::aggregate(bytes),
        "cdc" => cdc::cdc(bytes),
        "stream" => node_streaming::fuzz::stream(bytes),
        "tablet_raft" => node_strong::fuzz::tablet_raft(bytes),
        "repair" => node_repair::fuzz::repair(bytes),
        "view_check" => node_views::fuzz::view_check(bytes),
        "backup" => node_snapshot::fuzz::backup(bytes),
        "archive" => node_archive::fuzz::archive(bytes),
        "backup_manifests" => node_backup_format::fuzz_manifests(bytes),
        "credentials" => node_repository::fuzz_credentials(bytes),
        "requests" => clients::requests(bytes),
        "segments" => clients::segments(bytes),
        "cql" => clients::cql(bytes),
        "shell" => cql_shell::fuzz::input(bytes),
        "values" => clients::values(bytes),
        "patterns" => clients::patterns(bytes),
        "json" => clients::json(bytes),
        "copy" => {
            cql_transfer::fuzz::copy(bytes);
            cql_transfer::changes::fuzz::feed(bytes);
        }
        "http" => node_api::fuzz::headers(bytes),
        "ldap" => node_identity::fuzz_ldap(bytes),
        "oidc" => node_identity::fuzz_oidc(bytes),
        "sasl" => logins::sasl(bytes),
        "certificates" => logins::certificates(bytes),
        "options" => options::options(bytes),
        "java" => java::body(bytes),
        "keys" => keys::keys(bytes),
        "commitlog" => commitlog::segment(bytes),
        "statistics" => {
            node_storage::fuzz_statistics(bytes);
            node_storage::fuzz_verified(bytes);
            node_storage::fuzz_format_files(bytes);
            node_membership::fuzz_checked_text(bytes);
        }
        "properties" => node_storage::fuzz_properties(bytes),
        "compression" => node_storage::fuzz_compression(bytes),
        "manifest" => backend_sstable::fuzz_manifest(bytes),
        "sstable" => {
            backend_sstable::fuzz_table(bytes);
            backend_sstable::fuzz_chunk(bytes);
        }
        "dsl" => clients::dsl(bytes),
        "lsp" => schema_dsl::lsp::fuzz(bytes),
        _ => panic!("the targets are the files in `corpus`"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_corpus_does_no_harm() {
        for target in [
            "frames",
            "messages",
            "lz4",
            "hello",
            "bodies",
            "updates",
            "aggregate",
            "cdc",
            "requests",
            "segments",
            "cql",
            "shell",
            "values",
            "copy",
            "json",
            "java",
            "patterns",
            "options",
            "keys",
            "commitlog",
            "dsl",
            "lsp",
            "statistics",
            "properties",
            "compression",
            "manifest",
            "sstable",
            "backup",
            "archive",
            "backup_manifests",
            "credentials",
            "view_check",
            "repair",
            "http",
            "ldap",
            "oidc",
            "sasl",
            "certificates",
        ] {
            for line in std::fs::read_to_string(format!("corpus/{target}.hex"))
                .unwrap()
                .lines()
            {
                super::feed(target, &hex::decode(line).unwrap());
            }
        }
    }
}
