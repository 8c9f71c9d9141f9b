"""Logs drivers in through LDAP and with OIDC tokens: external_logins.py BINARY DRIVER...

It calls the functions `login_DRIVER` that ../run exports.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import messina
from issuer import Issuer
from slapd import Slapd

TIMEOUT = 180


def check(driver, node, issuer, folder):
    def log_in(user, password, **variables):
        command = ["bash", "-c", f'login_{driver} "$@"', "-", node.address, str(node.port), password, "", ""]
        environment = os.environ | {"LOGIN_USER": user} | variables
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=TIMEOUT, check=False)

    # Entra ID sends up to 200 groups.
    token = issuer.token(groups=["writers", *(f"{number:036}" for number in range(199))])
    (folder / "token").write_text(f"{token}\n")
    for done, role in [
        (log_in("ann", "sésame"), "reader"),
        (log_in("token", token), "writer"),
        (log_in("", "", LOGIN_TOKEN_FILE=str(folder / "token")), "writer"),
    ]:
        assert done.returncode == 0 and done.stdout.split() == [role], (driver, done.stdout, done.stderr)
    for done, message in [
        (log_in("ann", "wrong"), "password are incorrect"),
        (log_in("token", issuer.token(groups="writers", exp=1)), "token has expired"),
    ]:
        assert done.returncode != 0 and message in done.stderr, (driver, done.stdout, done.stderr)


def main(binary, *drivers):
    with tempfile.TemporaryDirectory() as folder, Slapd(folder) as slapd, Issuer(Path(folder)) as issuer:
        slapd.add_user("ann", "sésame", "readers")
        options = slapd.options() | {"oidc_issuers": issuer.options(group_roles={"writers": "writer"})}
        with messina.Cluster(1, options, TIMEOUT, binary=Path(binary)) as cluster:
            node = cluster.nodes[0]
            shell = [binary, "cql", node.address, str(node.port), "-u", "cassandra", "-p", "cassandra"]
            subprocess.run([*shell, "-e", "CREATE ROLE reader; CREATE ROLE writer"], check=True, timeout=TIMEOUT)
            for driver in drivers:
                check(driver, node, issuer, Path(folder))
        assert "uid=ann" in slapd.log() and "uid=token" not in slapd.log(), "a token must not reach the directory"


if __name__ == "__main__":
    main(*sys.argv[1:])
