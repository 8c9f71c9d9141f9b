//! Deletes and damages the objects of the location, behind the back of the nodes.

use bytes::Bytes;
use node_env::{Rng as _, SeededRng};
use node_repository::{Location, SimStores};

use super::plan::{Fault, Kind};
use crate::point_in_time::location::URL;

/// An encrypted location has its objects below this.
const ENCRYPTED: &str = "encrypted/objects/";

fn parts_of(name: &str) -> Vec<&str> {
    let name = name.strip_prefix(ENCRYPTED).unwrap_or(name);
    name.split('/').collect()
}

fn kind_of(name: &str) -> Option<Kind> {
    match parts_of(name).as_slice() {
        ["format-2", "backups", _] => Some(Kind::Root),
        ["format-2", "cluster", _, "schema"] => Some(Kind::BackupSchema),
        ["format-2", "nodes", _, "manifests", ..] => Some(Kind::Manifests),
        ["format-2", "nodes", _, "data", ..] => Some(Kind::Data),
        ["archive", _, "nodes", _, _] => Some(Kind::Writes),
        ["archive", _, "schema", _] => Some(Kind::ArchivedSchema),
        ["archive", _, "members", _] => Some(Kind::Members),
        _ => None,
    }
}

fn damaged(bytes: &[u8], rng: &mut SeededRng) -> Bytes {
    let (mut bytes, place) = (bytes.to_vec(), rng.index(bytes.len()));
    if rng.one_in(4) {
        bytes.truncate(place);
    } else {
        bytes[place] ^= 1_u8 << rng.index(8);
    }
    bytes.into()
}

/// One of them, or each with some chance, so that several replicas or nodes lack the same.
fn some_of(mut names: Vec<String>, rng: &mut SeededRng) -> Vec<String> {
    if names.is_empty() {
        return names;
    }
    let mut chosen = vec![names.swap_remove(rng.index(names.len()))];
    let one_in = [0, 2, 3, 6][rng.index(4)];
    chosen.extend(
        names
            .into_iter()
            .filter(|_| one_in > 0 && rng.one_in(one_in)),
    );
    chosen
}

/// A folder of backups or of the archive that has this object, with a slash at its end.
fn folder_above(name: &str, rng: &mut SeededRng) -> String {
    let parts = parts_of(name);
    // All of `format-2` would have the marker, which is a fault of its own.
    let least = if parts[0] == "archive" { 1 } else { 2 };
    let depth = least + rng.index(parts.len() - least);
    let below = parts[depth..].join("/");
    name.strip_suffix(below.as_str()).unwrap().to_owned()
}

/// Returns how many objects it has struck. An earlier fault may have left none of their kind.
pub(crate) fn strike(stores: &SimStores, fault: Fault, rng: &mut SeededRng) -> usize {
    let location = Location::new(URL);
    let objects = stores.contents(&location);
    let matching = |is_wanted: &dyn Fn(&str) -> bool| {
        Vec::from_iter(objects.keys().filter(|name| is_wanted(name)).cloned())
    };
    let names = match fault {
        Fault::Deleted(kind) => some_of(matching(&|name| kind_of(name) == Some(kind)), rng),
        Fault::Damaged(kind) => {
            let is_wanted = |name: &str| kind_of(name) == Some(kind) && !objects[name].is_empty();
            some_of(matching(&is_wanted), rng)
        }
        Fault::DeletedFolder => {
            let all = matching(&|name| kind_of(name).is_some());
            if all.is_empty() {
                return 0;
            }
            let inside = &all[rng.index(all.len())];
            let folder = folder_above(inside, rng);
            matching(&|name| name.starts_with(folder.as_str()))
        }
        Fault::DeletedMarker => matching(&|name| name.ends_with("format-2/marker")),
        Fault::DeletedKeyring => {
            matching(&|name| name == "encrypted/keyring" || name.starts_with("encrypted/keys/"))
        }
        Fault::LostKey => Vec::new(),
    };
    tracing::info!(?fault, ?names, "fault");
    for name in &names {
        let content = matches!(fault, Fault::Damaged(_)).then(|| damaged(&objects[name], rng));
        stores.set(&location, name, content);
    }
    names.len()
}
