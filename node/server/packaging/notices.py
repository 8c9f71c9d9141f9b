"""Prints the licence texts of the crates and the chart library in the packaged binaries."""

import json
import re
import subprocess
from pathlib import Path

LICENCE_FILE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
UPLOT_LICENCE = Path(__file__).resolve().parents[2] / "rest/api/console/uPlot.LICENSE.txt"


def cargo(*arguments: str) -> str:
    command = ["cargo", *arguments, "--locked"]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def linked_crates() -> set[tuple[str, str]]:
    tree = cargo("tree", "--package=messina", "--edges=normal,no-proc-macro", "--prefix=none")
    return {(name, version[1:]) for name, version, *_ in map(str.split, tree.splitlines())}


def licence_texts(directory: Path) -> list[str]:
    """Also those of C sources that a crate bundles."""
    paths = sorted(path for path in directory.rglob("*") if LICENCE_FILE.match(path.name))
    texts = (path for path in paths if path.is_file() and path.suffix not in {".rs", ".py"})
    return [path.read_text(errors="replace").strip() for path in texts]


def main() -> None:
    linked = linked_crates()
    names_by_text = {UPLOT_LICENCE.read_text().strip(): ["uPlot"]}
    for package in json.loads(cargo("metadata", "--format-version=1"))["packages"]:
        if package["source"] is None or (package["name"], package["version"]) not in linked:
            continue
        texts = licence_texts(Path(package["manifest_path"]).parent)
        authors = ", ".join(package["authors"]) or "its authors"
        for text in texts or [f"By {authors}, under {package['license']}: {package['repository']}"]:
            names_by_text.setdefault(text, []).append(f"{package['name']} {package['version']}")
    print("Messina includes the following software of others.")
    for text, names in names_by_text.items():
        print(f"\n{'=' * 80}\n{', '.join(dict.fromkeys(names))}\n\n{text}")


if __name__ == "__main__":
    main()
