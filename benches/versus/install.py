"""Installs Cassandra, latte and Python packages into the user's cache, each once."""

import os
import shutil
import sys
from collections.abc import Callable
from pathlib import Path

from harness.process import progress, require, run

# Not the latest release, because the goldens and the published figures are of this one.
CASSANDRA_VERSION = "5.0.8"
LATTE_VERSION = "0.29.0"
# Its scripting language, rune 0.13, does not compile with Rust 1.100.
LATTE_RUST = "1.95.0"
MATPLOTLIB_VERSION = "3.11.2"

DOWNLOAD_TIMEOUT_S = 20 * 60
COMPILE_TIMEOUT_S = 2 * 60 * 60

POM = """\
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>messina</groupId>
  <artifactId>versus</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.cassandra</groupId>
      <artifactId>cassandra-all</artifactId>
      <version>{version}</version>
    </dependency>
  </dependencies>
</project>
"""


def cassandra(version: str = CASSANDRA_VERSION) -> Path:
    """The directory of Cassandra's jars."""

    def download(home: Path) -> None:
        require("mvn", "Maven")
        (home / "pom.xml").write_text(POM.format(version=version))
        goal = ["dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory=lib"]
        run("Maven", ["mvn", "--batch-mode", "--quiet", *goal], home, DOWNLOAD_TIMEOUT_S)

    return cached(f"cassandra-{version}", download) / "lib"


def latte() -> Path:
    """The latte executable."""

    def compile_crate(home: Path) -> None:
        require("rustup", "rustup")
        progress("compiling latte takes several minutes, and needs OpenSSL's headers and make")
        command = ["rustup", "run", "--install", LATTE_RUST]
        command += ["cargo", "install", "latte-cli", "--locked", "--version", LATTE_VERSION]
        command += ["--root", str(home), "--target-dir", str(home / "target")]
        # latte's own profile, with fat LTO and one codegen unit, takes much longer to build.
        profile = {
            "CARGO_PROFILE_RELEASE_LTO": "false",
            "CARGO_PROFILE_RELEASE_CODEGEN_UNITS": "16",
            "CARGO_PROFILE_RELEASE_OPT_LEVEL": "2",
        }
        run("cargo install", command, home, COMPILE_TIMEOUT_S, profile)
        shutil.rmtree(home / "target")

    return cached(f"latte-{LATTE_VERSION}", compile_crate) / "bin/latte"


def matplotlib() -> Path:
    """A Python interpreter that has matplotlib."""
    return python(f"matplotlib-{MATPLOTLIB_VERSION}", f"matplotlib=={MATPLOTLIB_VERSION}")


def python(name: str, *packages: str, interpreter: str = sys.executable) -> Path:
    """The interpreter of a virtual environment with these packages."""

    def create_venv(home: Path) -> None:
        require(interpreter, "that version of Python")
        # In the checkout, so that its .python-version applies.
        run("venv", [interpreter, "-m", "venv", home], Path(__file__).parent, DOWNLOAD_TIMEOUT_S)
        run("pip", [home / "bin/pip", "install", *packages], home, DOWNLOAD_TIMEOUT_S)

    return cached(name, create_venv) / "bin/python"


def cached(name: str, install: Callable[[Path], None]) -> Path:
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "messina/versus"
    home = cache.absolute() / name
    marker = home / "installed"
    if not marker.exists():
        progress(f"installing {name} into {cache}")
        shutil.rmtree(home, ignore_errors=True)
        home.mkdir(parents=True)
        try:
            install(home)
        except BaseException:
            shutil.rmtree(home, ignore_errors=True)
            raise
        marker.touch()
    return home
