"""Logs in and prints its roles; `logins` in ../run explains the arguments."""

import ssl
import sys

from cassandra.auth import PlainTextAuthProvider
from cassandra.cluster import Cluster

host, port, password, authority, certificate = sys.argv[1:]
options = {}
if password:
    options.update(auth_provider=PlainTextAuthProvider("bob", password))
if authority:
    options.update(ssl_context=ssl.create_default_context(cafile=f"{authority}.pem"), ssl_options={"server_hostname": host})
if certificate:
    options["ssl_context"].load_cert_chain(f"{certificate}.pem", f"{certificate}.key")
with Cluster([host], int(port), **options) as cluster:
    for row in cluster.connect().execute("LIST ROLES"):
        print(row.role)
