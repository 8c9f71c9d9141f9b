//! The folders of `node/` are layers, and the architecture page shows them.

use crate::edges::{dependencies, dependency_name, folder};
use crate::tree::{File, Tree};

/// The lowest comes first.
const LAYERS: [&str; 10] = [
    "base",
    "rest",
    "storage",
    "consensus",
    "metadata",
    "requests",
    "backup",
    "services",
    "tools",
    "server",
];

const PICTURE: &str = "docs/internals/layers.svg";

/// The position in [`LAYERS`] of a crate of `node/`.
fn layer(manifest: &File) -> Option<usize> {
    let name = manifest.path.strip_prefix("node/")?.split('/').next()?;
    LAYERS.iter().position(|layer| *layer == name)
}

fn node_crates(tree: &Tree) -> impl Iterator<Item = &File> {
    tree.manifests()
        .filter(|file| file.path.starts_with("node/"))
}

/// Crates outside the layers, and dependencies on a higher layer. Tests may use any crate that the table allows.
pub(crate) fn upward_dependencies(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    for manifest in node_crates(tree) {
        let Some(own) = layer(manifest) else {
            findings.push(format!(
                "{}: put the crate into one of the folders {LAYERS:?}",
                manifest.path
            ));
            continue;
        };
        for dependency in dependencies(manifest).iter().filter(|one| !one.dev) {
            let other = node_crates(tree).find(|other| dependency_name(other) == dependency.name);
            if let Some(higher) = other.and_then(layer).filter(|other| *other > own) {
                findings.push(format!(
                    "{}:{}: {} is in `{}`, above `{}`; move the code down, or pass it in",
                    manifest.path, dependency.line, dependency.name, LAYERS[higher], LAYERS[own]
                ));
            }
        }
    }
    findings
}

/// Layers whose group in the picture does not have exactly their crates.
pub(crate) fn outdated_picture(tree: &Tree) -> Vec<String> {
    let picture = tree.files.iter().find(|file| file.path == PICTURE).unwrap();
    let mut findings = Vec::new();
    for (index, name) in LAYERS.iter().enumerate() {
        let manifests = node_crates(tree).filter(|manifest| layer(manifest) == Some(index));
        let mut crates = Vec::from_iter(manifests.filter_map(|one| folder(one).rsplit('/').next()));
        let group = picture.text.split(&format!("<g id=\"{name}\"")).nth(1);
        let group = group.unwrap_or_default().split("</g>").next().unwrap();
        let labels = group.split("<text class=\"crate\"").skip(1);
        let mut shown = Vec::from_iter(labels.filter_map(|label| label.split(['>', '<']).nth(1)));
        crates.sort_unstable();
        shown.sort_unstable();
        if crates != shown {
            findings.push(format!(
                "{PICTURE}: the layer `{name}` has {crates:?}, but shows {shown:?}"
            ));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest(folder: &str, dependency: &str) -> File {
        let name = folder.rsplit('/').next().unwrap();
        File {
            path: format!("node/{folder}/Cargo.toml"),
            text: format!(
                "[package]\nname = \"messina-node-{name}\"\n[dependencies]\n{dependency}.workspace = true\n"
            ),
        }
    }

    #[test]
    fn only_a_dependency_on_a_higher_layer_is_found() {
        let findings = |low_uses, high_uses| {
            let files = vec![
                manifest("base/env", low_uses),
                manifest("storage/index", high_uses),
            ];
            upward_dependencies(&Tree { files })
        };
        assert_eq!(findings("bytes", "node-env"), [""; 0]);
        assert_eq!(findings("node-index", "bytes").len(), 1);
    }

    #[test]
    fn a_crate_outside_the_layers_is_found() {
        let files = vec![manifest("env", "bytes")];
        assert_eq!(upward_dependencies(&Tree { files }).len(), 1);
    }
}
