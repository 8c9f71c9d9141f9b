"""Stands in for the image: the settings of the Dockerfile, the binary, and the programs of its Debian packages."""

import json
import re
import shutil
import subprocess
from pathlib import Path

from . import FOLDER, PACKAGING, replace_file

ROOT = FOLDER / "image"
BASE_PACKAGES = "bash coreutils dash diffutils findutils grep gzip hostname libc-bin mawk openssl sed tar util-linux"
# An image with this tag cannot be pulled.
MISSING_TAG = "missing"
# An image with this tag has the previous release. Every other image has the binary under test.
PREVIOUS_TAG = "previous"
FEATURES = (PACKAGING / "../../metadata/cluster/src/feature.rs").read_text()
PREVIOUS_RELEASE = re.search(r'const PREVIOUS_RELEASE: &str = "(.*)"', FEATURES)[1]
# It lacks the flag and the cluster features that release 0.5 lacks, but has the new routes and options.
IMITATION = f"""#!/bin/bash
set -euo pipefail
case " $* " in
  *" --check-options "*) echo "error: unexpected argument '--check-options' found" >&2 && exit 2 ;;
  *" --version "*) current "$@" >/dev/null && echo "messina {PREVIOUS_RELEASE}.0 (imitated)" ;;
  " --help ") current --help | grep --invert-match -e --check-options ;;
  *) MESSINA_ERROR_INJECTIONS_AT_STARTUP='[{{name: suppress_features, value: data_format_6}}]' exec current "$@" ;;
esac
"""


def instructions(name):
    last_stage = (PACKAGING / "Dockerfile").read_text().replace("\\\n", "").rsplit("\nFROM ", 1)[1]
    return re.findall(rf"^{name} (.*)", last_stage, re.MULTILINE)


ENTRYPOINT = json.loads(instructions("ENTRYPOINT")[-1])
WORKDIR = instructions("WORKDIR")[-1]
USER, GROUP = map(int, instructions("USER")[-1].split(":"))
VARIABLES = {"PATH": "/usr/local/bin:/usr/bin:/bin", "HOME": WORKDIR} | dict(
    pair.split("=", 1) for line in instructions("ENV") for pair in line.split()
)


def build(binary, previous):
    """Without the binary of the previous release, the one under test imitates it."""
    for folder in ("bin", "local", "previous"):
        (ROOT / folder).mkdir(parents=True)
    shutil.copy(binary, ROOT / "local/messina")
    if previous:
        shutil.copy(previous, ROOT / "previous/messina")
    else:
        (ROOT / "previous/current").hardlink_to(ROOT / "local/messina")
        replace_file(ROOT / "previous/messina", IMITATION.encode(), 0o755)
    for folder in ("local", "previous"):
        for name in re.findall(r"ln -s messina /usr/local/bin/(\w+)", " ".join(instructions("RUN"))):
            (ROOT / folder / name).symlink_to("messina")
    added = re.search(r"--no-install-recommends ([^&]*)", instructions("RUN")[0])[1]
    files = subprocess.check_output(["dpkg", "--listfiles", *BASE_PACKAGES.split(), *added.split()], text=True)
    for name in {"sh", "awk", *re.findall(r"/bin/([^/\s]+)$", files, re.MULTILINE)}:
        (ROOT / "bin" / name).symlink_to(f"/.base/{Path('/usr/bin', name).resolve().name}")
    (ROOT / "nsswitch.conf").write_text("hosts: files\n")
    (ROOT / "host.conf").write_text("multi on\n")
    (ROOT / "passwd").write_text(f"messina:x:{USER}:{GROUP}::{WORKDIR}:/bin/sh\n")


def mounts(image):
    """Returns the arguments of bubblewrap that make the root file system."""
    programs = ROOT / ("previous" if image.endswith(f":{PREVIOUS_TAG}") else "local")
    arguments = ["--proc", "/proc", "--dev", "/dev", "--perms", "1777", "--dir", "/tmp", "--dir", WORKDIR]
    arguments += bind("/usr/bin", "/.base") + bind(ROOT / "bin", "/usr/bin") + bind(programs, "/usr/local/bin")
    for path in ("/usr/lib", "/usr/lib64", "/etc/ssl/certs/ca-certificates.crt"):
        if Path(path).exists():
            arguments += bind(path, path)
    for name in ("bin", "lib", "lib64"):
        arguments += ["--symlink", f"usr/{name}", f"/{name}"]
    for name in ("nsswitch.conf", "host.conf", "passwd"):
        arguments += bind(ROOT / name, f"/etc/{name}")
    return arguments


def bind(source, path, writable=False):
    # Without `--dir`, only root could enter the parents.
    return ["--dir", str(Path(path).parent), "--bind" if writable else "--ro-bind", str(source), path]
