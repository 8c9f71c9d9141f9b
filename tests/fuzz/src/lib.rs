//! Any bytes that another node may send: none may panic. `tests/fuzz/run` looks for new ones, and the test plays the corpus.

use bytes::Bytes;

/// Feeds the target of that name.
///
/// # Panics
/// There is none, or it has a fault.
pub fn feed(target: &str, bytes: &[u8]) {
    match target {
        "frames" => node_rpc::fuzz::frames(bytes),
        "hello" => node_rpc::fuzz::hello(bytes),
        "bodies" => {
            let bytes = Bytes::copy_from_slice(bytes);
            node_group0::fuzz::bodies(&bytes);
            node_coordinator::fuzz::bodies(&bytes);
        }
        _ => panic!("the targets are frames, hello and bodies"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_corpus_does_no_harm() {
        for target in ["frames", "hello", "bodies"] {
            for line in std::fs::read_to_string(format!("corpus/{target}.hex"))
                .unwrap()
                .lines()
            {
                super::feed(target, &hex::decode(line).unwrap());
            }
        }
    }
}
