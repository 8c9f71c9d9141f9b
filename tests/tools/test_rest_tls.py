"""The Python package and an independent HTTPS client against a node whose HTTP ports require TLS."""

import ssl
from pathlib import Path
from urllib.request import urlopen

DATA = Path(__file__).parents[2] / "node/base/tls/testdata"


def test_the_console_and_the_metrics_are_served_over_tls(start):
    files = {"certificate": "plain.pem", "keyfile": "p256.key", "truststore": "ca.pem"}
    tls = {"enabled": True, "require_client_auth": True} | {key: str(DATA / name) for key, name in files.items()}
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False  # The certificate names only 127.0.0.1.
    context.load_verify_locations(DATA / "ca.pem")
    context.load_cert_chain(DATA / "plain.pem", DATA / "p256.key")
    with start(api_encryption_options=tls, prometheus_encryption_options=tls) as cluster:
        node = cluster.nodes[0]
        assert "UN" in node.nodetool("status")
        pages = [(node.api_port, "", b"<html"), (node.prometheus_port, "metrics", b"messina_ready")]
        for port, path, expected in pages:
            with urlopen(f"https://{node.address}:{port}/{path}", context=context, timeout=60) as response:
                assert expected in response.read()
