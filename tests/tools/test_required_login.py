"""With `api_require_login`, a real node serves nodetool, probes and metrics, and refuses anonymous clients."""

import subprocess
from urllib.request import urlopen

from background import TIMEOUT
from test_ldap import as_superuser


def test_reads_need_any_role_and_changes_a_superuser(binary, start):
    with start(authenticator="PasswordAuthenticator", api_require_login=True) as cluster:
        node = cluster.nodes[0]
        as_superuser(node, "CREATE ROLE ann WITH LOGIN = true AND PASSWORD = 'secret'")

        def refusal(*arguments):
            command = [binary, "nodetool", "-h", node.address, "-p", str(node.api_port), *arguments]
            done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
            return done.stderr if done.returncode else None

        ann, token = ["-u", "ann", "-pw", "secret"], ["--token-file", node.workdir / "data/rest.token"]
        assert refusal("ready") is None
        assert "needs a login" in refusal("status")
        assert "protected" in refusal("flush")
        assert refusal(*ann, "status") is None
        assert "only superusers" in refusal(*ann, "flush")
        for command in ("status", "flush", "compact"):
            assert refusal(*token, command) is None
        with urlopen(f"http://{node.address}:{node.prometheus_port}/metrics", timeout=TIMEOUT) as metrics:
            assert b"messina_raft_has_quorum 1" in metrics.read()

        # No credentials are cached, so the former password does not open the new role.
        as_superuser(node, "DROP ROLE ann")
        as_superuser(node, "CREATE ROLE ann WITH LOGIN = true AND PASSWORD = 'another'")
        assert "incorrect" in refusal(*ann, "status")
