"""The Debian package, installed below DEB_ROOT, and run as its systemd unit says."""

import configparser
import os
import re
import socket
import subprocess
from pathlib import Path

import pytest
from messina.loopback import find_free

ROOT = Path(os.environ["DEB_ROOT"])


@pytest.fixture
def service():
    unit = configparser.ConfigParser(interpolation=None)
    unit.read_string((ROOT / "usr/lib/systemd/system/messina.service").read_text())
    return unit["Service"]


def test_the_unit_fits_the_package(service):
    assert service["Type"] == "notify"
    assert int(service["LimitNOFILE"]) >= 100_000
    assert re.search(f"^{service['User']}:", (ROOT / "etc/passwd").read_text(), re.MULTILINE)
    assert f"\nworkdir: /var/lib/{service['StateDirectory']}\n" in (ROOT / "etc/messina/messina.yaml").read_text()
    assert (ROOT / "var/lib/dpkg/info/messina.conffiles").read_text().split() == ["/etc/messina/messina.yaml"]
    assert (ROOT / "usr/share/doc/messina/docs/operations/running.md").is_file()
    assert "tokio" in (ROOT / "usr/share/doc/messina/NOTICES.txt").read_text()
    assert "uPlot" in (ROOT / "usr/share/doc/messina/NOTICES.txt").read_text()
    assert {path.name for path in (ROOT / "usr/share/messina/monitoring").iterdir()} == {"alerts.yml", "dashboard.json"}


def test_the_package_names_the_c_library_that_it_needs():
    status = (ROOT / "var/lib/dpkg/status").read_text()
    assert re.search(r"^Depends: .*\blibc6 \(>= [\d.]+\)", status, re.MULTILINE), status


def test_the_manual_has_all_its_pages_and_not_the_scripts_of_the_site():
    docs = ROOT / "usr/share/doc/messina/docs"
    pages = re.findall(r"]\((\S+\.md)\)", (docs / "SUMMARY.md").read_text())
    assert pages
    assert [page for page in pages if not page.startswith("../") and not (docs / page).is_file()] == []
    assert not (docs / "site").exists()


def test_the_manual_has_its_images():
    pages = (ROOT / "usr/share/doc/messina").rglob("*.md")
    images = [page.parent / name for page in pages for name in re.findall(r"!\[[^]]+]\((\S+)\)", page.read_text())]
    assert images
    assert [image for image in images if not image.is_file()] == []


def test_the_service_notifies_systemd_and_serves_a_driver(service, tmp_path, connect, write_and_read):
    [address], ports = find_free(1)
    options = {**ports, "workdir": tmp_path / "data", "smp": 1}
    options |= dict.fromkeys(["listen_address", "rpc_address", "api_address", "seeds"], address)
    command = [ROOT / word[1:] if word.startswith("/") else word for word in service["ExecStart"].split()]
    command += [f"--{name}={value}" for name, value in options.items()]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(tmp_path / "notify"))
        systemd.settimeout(60)
        node = subprocess.Popen(command, env={"NOTIFY_SOCKET": systemd.getsockname()})
        try:
            assert systemd.recv(1024) == b"READY=1\n"
            session = connect([address], ports["native_transport_port"])
            write_and_read(session, 1)
            examples = (ROOT / "etc/messina/messina.yaml").read_text()
            local = session.execute("SELECT * FROM system.local").one()
            assert f"# cluster_name: {local.cluster_name}\n# dc: {local.data_center}\n# rack: {local.rack}\n" in examples
            known = {row.name for row in session.execute("SELECT name FROM system.config")}
            assert set(re.findall(r"^# (\w+): ", examples, re.MULTILINE)) <= known
            node.terminate()
            assert systemd.recv(1024) == b"STOPPING=1\n"
            assert node.wait(60) == 0
        finally:
            node.kill()
            node.wait()


@pytest.mark.parametrize(
    ("line", "completed"),
    [("messina --cluster-n", "--cluster-name"), ("messina nodetool sta", "status"), ("schema-dsl ch", "check")],
)
def test_bash_completes(line, completed):
    words = line.split()
    script = f"""
        source {ROOT}/usr/share/bash-completion/completions/{words[0]}
        read -r _ function _ <<<"$(complete -p {words[0]} | grep -o -- '-F .*')"
        COMP_WORDS=({line}) COMP_CWORD={len(words) - 1}
        $function {words[0]} {words[-1]} {words[-2]}
        echo "${{COMPREPLY[@]}}"
    """
    assert completed in subprocess.check_output(["bash", "-c", script], text=True).split()


@pytest.mark.parametrize("program", ["messina", "schema-dsl"])
def test_the_other_files_are_installed(program):
    assert program in subprocess.check_output([ROOT / "usr/bin" / program, "--help"], text=True)
    assert (ROOT / f"usr/share/zsh/vendor-completions/_{program}").read_text().startswith(f"#compdef {program}")
    assert f"complete -c {program}" in (ROOT / f"usr/share/fish/vendor_completions.d/{program}.fish").read_text()
