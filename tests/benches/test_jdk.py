"""Which JDK runs Cassandra."""

from pathlib import Path

import pytest
from harness.process import BenchmarkError
from versus import jdk


def install(home: Path, version: str, programs: tuple[str, ...] = ("java", "javac")) -> Path:
    (home / "bin").mkdir(parents=True)
    for program in programs:
        (home / "bin" / program).touch(0o755)
    (home / "release").write_text(f'IMPLEMENTOR="Debian"\nJAVA_VERSION="{version}"\n')
    return home


@pytest.fixture(autouse=True)
def default_is_25(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    default = install(tmp_path / "jvm/default", "25.0.3")
    monkeypatch.setattr(jdk, "INSTALLED", default.parent)
    monkeypatch.setenv("PATH", str(default / "bin"))
    monkeypatch.setenv("JAVA_HOME", str(default))
    monkeypatch.delenv(jdk.VARIABLE, raising=False)


def test_a_newer_default_and_a_jre_are_passed_over(tmp_path: Path) -> None:
    install(tmp_path / "jvm/jre", "17.0.15", ("java",))
    wanted = install(tmp_path / "jvm/openjdk", "17.0.15")
    assert jdk.home() == wanted
    assert jdk.version(wanted) == "17.0.15"


@pytest.mark.parametrize(("variable", "suffix"), [(jdk.VARIABLE, ""), ("JAVA_HOME", ""), ("PATH", "bin")])
def test_the_environment_comes_first(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, variable: str, suffix: str) -> None:
    install(tmp_path / "jvm/openjdk", "17.0.15")
    wanted = install(tmp_path / "own", "17")
    monkeypatch.setenv(variable, str(wanted / suffix))
    assert jdk.home() == wanted


def test_errors_say_what_to_set(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(BenchmarkError, match="needs JDK 17; .* set CASSANDRA_JAVA_HOME"):
        jdk.home()
    monkeypatch.setenv(jdk.VARIABLE, str(tmp_path / "jvm/default"))
    with pytest.raises(BenchmarkError, match="CASSANDRA_JAVA_HOME is .*, which is not a JDK 17"):
        jdk.home()
