//! The place in the cluster that a new node asks for.

use std::net::{IpAddr, SocketAddr};

use crate::options::Options;

const BY_HOST_ID: &str = "replace_node_first_boot";

/// An empty text is as good as none: templates leave such options blank.
fn given(value: Option<&String>) -> Option<&str> {
    value
        .map(|text| text.trim())
        .filter(|text| !text.is_empty())
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.chars().all(|c| c == '-' || c.is_ascii_hexdigit())
}

/// Cassandra allows a port, which is the same on all nodes here.
fn address(text: &str) -> Option<IpAddr> {
    text.parse()
        .ok()
        .or_else(|| Some(text.parse::<SocketAddr>().ok()?.ip()))
}

/// Commands take a name wherever they take a host ID or an address, so it must look like neither.
fn is_valid_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".-_".contains(c);
    text.len() <= 253
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(is_allowed)
        && !is_uuid(text)
        && address(text).is_none()
}

/// A host id or address, as the cluster is asked for it.
fn node_name(text: &str) -> String {
    address(text).map_or_else(|| text.to_owned(), |address| address.to_string())
}

impl Options {
    /// The option that tells a new node to replace a dead one, and the host id or address of that.
    #[must_use]
    pub fn replaced_node(&self) -> Option<(&'static str, String)> {
        self.replace_options()
            .next()
            .map(|(option, text)| (option, node_name(text)))
    }

    /// The host ids or addresses of the other dead nodes of a replacement.
    #[must_use]
    pub fn ignored_dead_nodes(&self) -> Vec<String> {
        let names = self.ignore_dead_nodes_for_replace.0.iter();
        names
            .filter(|_| self.replaced_node().is_some())
            .map(|text| node_name(text))
            .collect()
    }

    /// The name of this node.
    #[must_use]
    pub fn node_name(&self) -> Option<&str> {
        given(self.node_name.as_ref())
    }

    /// The ID of the only cluster that this node may belong to.
    #[must_use]
    pub fn cluster_id(&self) -> Option<u128> {
        let digits = given(self.cluster_id.as_ref())?.replace('-', "");
        u128::from_str_radix(&digits, 16).ok()
    }

    /// Whether a new node never creates a cluster by itself.
    #[must_use]
    pub fn waits_for_cluster(&self) -> bool {
        self.wait_for_init || self.cluster_id().is_some()
    }

    /// The tokens that a new node asks for, as they were written.
    #[must_use]
    pub fn initial_token(&self) -> Option<&str> {
        given(self.initial_token.as_ref())
    }

    fn replace_options(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [
            (BY_HOST_ID, &self.replace_node_first_boot),
            (
                "replace_address_first_boot",
                &self.replace_address_first_boot,
            ),
            ("replace_address", &self.replace_address),
        ];
        all.into_iter()
            .filter_map(|(option, value)| Some((option, given(value.as_ref())?)))
    }

    /// The options that are at fault, each with a hint.
    pub(super) fn join_conflicts(&self) -> Vec<(&'static str, String)> {
        let mut problems = Vec::new();
        if self.node_name().is_some_and(|name| !is_valid_name(name)) {
            problems.push((
                "node_name",
                "expected up to 253 letters, digits, dots, hyphens and underscores that begin with a letter or digit, and are no IP address or host ID".to_owned(),
            ));
        }
        if given(self.cluster_id.as_ref()).is_some_and(|text| !is_uuid(text)) {
            problems.push((
                "cluster_id",
                "expected the UUID that `messina nodetool clusterid` prints; leave it out until the cluster exists".to_owned(),
            ));
        }
        if self.num_tokens == 0 && self.join_ring {
            problems.push((
                "num_tokens",
                "must be at least 1, unless join_ring is false".to_owned(),
            ));
        }
        if self.initial_token().is_some() && !self.join_ring {
            problems.push((
                "initial_token",
                "a node with join_ring: false has no tokens; remove one of the two".to_owned(),
            ));
        }
        let first = self.replaced_node().map(|(option, _)| option);
        for (option, text) in self.replace_options() {
            let hint = match first {
                Some(first) if first != option => format!("conflicts with {first}; set only one of them"),
                _ if option == BY_HOST_ID && !is_uuid(text) => {
                    "expected a host ID, as `messina nodetool status` prints it; for an address, set replace_address_first_boot".to_owned()
                }
                _ if option != BY_HOST_ID && address(text).is_none() => format!("expected an IP address; for a host ID, set {BY_HOST_ID}"),
                _ if !self.join_ring => "a node with join_ring: false cannot take over replicas; remove one of the two".to_owned(),
                _ => continue,
            };
            problems.push((option, hint));
        }
        let mut ignored = self.ignore_dead_nodes_for_replace.0.iter();
        if let Some(text) = ignored.find(|text| !is_uuid(text) && address(text).is_none()) {
            problems.push((
                "ignore_dead_nodes_for_replace",
                format!("`{text}` is neither a host ID nor an IP address"),
            ));
        }
        problems
    }

    pub(super) fn join_warnings(&self) -> impl Iterator<Item = String> {
        let replaces = self.replaced_node().is_some();
        let warnings = [
            (
                !self.auto_bootstrap,
                "auto_bootstrap: false has no effect: a new node serves at once and receives its share of the data in the \
                 background; to delay that, first POST /storage_service/tablets/balancing?enabled=false",
            ),
            (
                !replaces && !self.ignore_dead_nodes_for_replace.0.is_empty(),
                "ignore_dead_nodes_for_replace has no effect without replace_node_first_boot",
            ),
            (
                replaces && self.initial_token().is_some(),
                "initial_token has no effect: a replacing node takes the tokens of the dead one",
            ),
        ];
        warnings
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| text.to_owned())
    }
}
