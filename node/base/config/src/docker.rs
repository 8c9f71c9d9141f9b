//! The `CASSANDRA_*` variables of Cassandra's official Docker image.
//!
//! They win over the options file, which the image edits by them, and lose to flags and `MESSINA_*` variables.
//! The image's defaults are not taken: without a variable that says so, a node listens on the loopback address only.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::host::Host;
use crate::merge::Merge;
use crate::options::{TABLE, spec};
use crate::problem::Source;
use crate::yaml::{self, Node};

/// The options that the image has a variable for: the prefix, and the name in capitals.
pub(crate) const OPTIONS: [&str; 10] = [
    "cluster_name",
    "seeds",
    "dc",
    "rack",
    "endpoint_snitch",
    "listen_address",
    "broadcast_address",
    "rpc_address",
    "broadcast_rpc_address",
    "num_tokens",
];

/// The image's variable for an option.
pub(crate) fn variable(option: &str) -> String {
    format!("{}{}", Source::DOCKER_PREFIX, option.to_ascii_uppercase())
}

/// Sets the options that neither a flag nor a variable of ours has set.
pub(crate) fn apply(
    merge: &mut Merge,
    environment: &[(String, String)],
    own_address: &dyn Fn() -> io::Result<IpAddr>,
) {
    let given = |option: &str| {
        let variable = variable(option);
        let (_, value) = environment.iter().find(|(name, _)| *name == variable)?;
        Some((value.trim(), Source::Environment { variable }))
    };
    for spec in TABLE {
        let Some((value, source)) = given(spec.name) else {
            continue;
        };
        if !matches!(
            merge.source(spec.name),
            Source::Default | Source::File { .. }
        ) {
            continue;
        }
        match (spec.name, value) {
            (name, _) if !OPTIONS.contains(&name) => merge.warnings.push(format!(
                "{source} is ignored, as in Cassandra's official image: set {}",
                spec.variable()
            )),
            ("listen_address" | "broadcast_address", "auto") => match own_address() {
                Ok(address) => merge.set(spec, &address.to_string(), source),
                Err(error) => {
                    let hint = format!("{error}; use an explicit IP address");
                    merge.problem(spec.name, value, source, hint);
                }
            },
            // The image writes these into a file of properties, where quotes are characters as any other.
            ("dc" | "rack", _) => merge.set(spec, value, source),
            _ => merge.set(spec, &unquoted(value), source),
        }
    }
    if let Some((value, source)) = given("start_rpc") {
        merge.unsupported("start_rpc", &Node::Text(unquoted(value)), source);
    }
    derive_addresses(merge, given("listen_address").map(|(_, source)| source));
}

/// The image pastes values into YAML, so people put quotes around them.
fn unquoted(value: &str) -> String {
    match value
        .starts_with(['\'', '"'])
        .then(|| yaml::parse_value(value))
    {
        Some(Ok(Node::Text(text))) => text,
        _ => value.to_owned(),
    }
}

/// Drivers reach a node of the image where other nodes do, unless a variable says otherwise.
///
/// `image` is the variable for `listen_address`. Our image sets it, so its defaults hold even if a flag overrides its value.
fn derive_addresses(merge: &mut Merge, image: Option<Source>) {
    let listen = merge.source("listen_address");
    // A variable whose value was refused has set nothing.
    let image = image.filter(|_| !matches!(listen, Source::Default | Source::File { .. }));
    if let Some(image) = &image {
        let address = merge.options.listen_address.clone();
        if matches!(address, Host::Address(address) if address.is_loopback()) {
            set_default(merge, "rpc_address", &address, image.clone());
        } else {
            // As in the image: tools inside the container reach both at 127.0.0.1, and nobody outside administers the node.
            let everywhere = Host::Address(match address {
                Host::Address(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
                _ => Ipv4Addr::UNSPECIFIED.into(),
            });
            set_default(merge, "rpc_address", &everywhere, image.clone());
            let loopback = Host::Address(Ipv4Addr::LOCALHOST.into());
            set_default(merge, "api_address", &loopback, image.clone());
        }
    }
    let rpc = merge.source("rpc_address");
    let is_everywhere =
        matches!(merge.options.rpc_address, Host::Address(address) if address.is_unspecified());
    let source = if rpc.is_docker_variable() {
        Some(rpc)
    } else {
        image.filter(|_| is_everywhere)
    };
    if let Some(source) = source
        && (is_everywhere || merge.source("broadcast_address").is_docker_variable())
    {
        let advertised = merge.options.broadcast_address.as_ref();
        let advertised = advertised.unwrap_or(&merge.options.listen_address).clone();
        set_default(merge, "broadcast_rpc_address", &advertised, source);
    }
    for option in ["seeds", "broadcast_address"] {
        if listen == Source::Default && merge.source(option).is_docker_variable() {
            merge.warnings.push(format!(
                "{} is set, but this node listens on 127.0.0.1 only; to listen as Cassandra's image does, set \
                 CASSANDRA_LISTEN_ADDRESS=auto",
                variable(option)
            ));
        }
    }
}

fn set_default(merge: &mut Merge, option: &str, host: &Host, source: Source) {
    if let Some(spec) = spec(option).filter(|_| merge.source(option) == Source::Default) {
        merge.set(spec, &host.to_string(), source);
    }
}
