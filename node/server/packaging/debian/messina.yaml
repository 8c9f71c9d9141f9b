# Options of the messina service. `messina --help` lists all of them.
# After a change: `systemctl reload messina` for live options, `systemctl restart messina` for the others.

workdir: /var/lib/messina

# These cannot change once the node has data, so set them before the first start.
# cluster_name: Messina
# dc: datacenter1
# rack: rack1

# By default the node listens on 127.0.0.1 only. For a cluster:
# listen_address: 10.0.0.1
# rpc_address: 10.0.0.1
# seeds: 10.0.0.1,10.0.0.2,10.0.0.3

# The REST API would otherwise follow listen_address. Before you open it to other machines, turn on an authenticator and TLS.
api_address: 127.0.0.1
# api_encryption_options: {enabled: true, certificate: /etc/messina/node.pem, keyfile: /etc/messina/node.key}

# Without these, anyone who reaches the node may read and change everything.
# authenticator: PasswordAuthenticator
# authorizer: CassandraAuthorizer
