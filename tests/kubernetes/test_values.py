"""A release has its own Secrets, limits and backup schedule, and the engine fjall."""

import os

import pytest
from application import Application, assert_has
from cassandra.cluster import NoHostAvailable
from environment import api
from release import PODS, run

PASSWORD = 'it\'s $(POD_NAME) "and" more'
MESSINA = (PODS[0], "messina")


def create_secrets(release):
    """Returns the certificate of the CA."""
    ca, ca_key, certificate, key = (release.folder / name for name in ("ca.crt", "ca.key", "tls.crt", "tls.key"))
    request = ("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
    run(*request, "-subj", "/CN=ca", "-out", ca, "-keyout", ca_key, "-addext", "keyUsage=keyCertSign")
    extensions = ("-addext", "subjectAltName=DNS:messina", "-addext", "basicConstraints=CA:false")
    run(*request, "-subj", "/CN=messina", "-out", certificate, "-keyout", key, "-CA", ca, "-CAkey", ca_key, *extensions)
    create = ("create", "secret", "generic")
    release.kubectl(*create, "own-tls", *(f"--from-file={file}" for file in (ca, certificate, key)))
    release.kubectl(*create, "own-superuser", f"--from-literal=password={PASSWORD}\n")
    release.kubectl(*create, "own-token", f"--from-literal=token={run('openssl', 'rand', '-hex', '32')}")
    return ca.read_text()


@pytest.fixture(scope="module")
def application(release):
    ca = create_secrets(release)
    claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    path = f"namespaces/{release.namespace}/persistentvolumeclaims"
    api.request("POST", path, {"metadata": {"name": "backups"}, "spec": claim})
    release.install(
        options={"backend": "fjall"},
        resources={"limits": {"cpu": "1500m", "memory": "1Gi"}},
        podSecurityContext={"runAsUser": 12345, "runAsGroup": 12345, "fsGroup": 23456},
        superuser={"name": "owner", "existingSecret": "own-superuser"},
        apiToken={"existingSecret": "own-token"},
        tls={"existingSecret": "own-tls", "client": {"required": True}},
        backup={"location": "/backups/messina", "interval": "12h", "keep": 3},
        extraVolumes=[{"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}],
        extraVolumeMounts=[{"name": "backups", "mountPath": "/backups"}],
    )
    with Application(release, user="owner", password=PASSWORD, ca=ca) as application:
        yield application


def last_start(release):
    """Returns the line in which the node logs its shards, memory and engine."""
    return [line for line in release.read(f"pods/{PODS[0]}/messina.log").splitlines() if " workdir=" in line][-1]


def test_only_the_secrets_let_a_client_in(release, application):
    for login, error in (
        ({"password": "wrong"}, "AuthenticationFailed"),
        ({"user": "cassandra", "password": "cassandra"}, "AuthenticationFailed"),
        ({"ca": None}, "TLS|closed|reset"),
    ):
        with pytest.raises(NoHostAvailable, match=error), application.connect(**login):
            pass
    protected = ("env", "--unset=NODETOOL_TOKEN_FILE", "messina", "nodetool", "settraceprobability", "0")
    assert "--token-file" in release.exec(PODS[0], *protected, fails=True)
    shown = release.describe() + release.kubectl("get", "pods", "--output=json")
    assert "it's" not in shown and release.secret("own-token", "token").strip() not in shown
    application.check()


def test_shards_and_memory_follow_the_limits(release, application):
    assert "shards=1 memory=256MB" in last_start(release)
    # Such frames need more memory than the Job has that checks the options.
    options = release.values["options"] | {"native_transport_max_frame_size": "128MB"}
    release.upgrade(resources={"limits": {"cpu": 2, "memory": "2Gi"}}, options=options)
    assert "are valid" in release.job_log("resize") and "warning: memory" not in release.job_log("resize")
    shards = min(2, len(os.sched_getaffinity(0)))
    assert f"shards={shards} memory=512MB" in last_start(release)
    application.check()


def test_fjall_survives_a_crash_of_all_pods_and_an_empty_volume(release, application):
    assert "backend=fjall" in last_start(release)
    ids = release.host_ids()
    with release.fault("down", *PODS):
        release.delete(PODS[0], volumes=True)
        release.delete(*PODS[1:])
    assert dict(release.host_ids().items() - ids.items()).keys() == {PODS[0]}
    application.check()


def test_the_backup_schedule_outlives_all_addresses_and_its_backup_restores(release, application):
    release.delete(*PODS)
    release.host_ids()
    schedule = release.exec(*MESSINA, "backup", "schedule", "show")
    assert all(text in schedule for text in ("active", "/backups/messina", "12h")), schedule
    application.check()
    written = application.acknowledged()
    release.exec(*MESSINA, "backup", "schedule", "run")
    for keyspace in ("eventual", "strong"):
        release.exec(*MESSINA, "restore", "/backups/messina", "--only", keyspace, "--as", f"restored_{keyspace}")
    with application.connect() as session:
        for table, keys in written.items():
            assert_has(session, f"restored_{table}", keys)


def test_a_key_beside_backups_in_the_clear_is_refused_before_any_restart(release, application):
    before = release.uids()
    release.upgrade(options={"backend": "fjall", "backup_encryption_key_file": "/backups/key"}, fails=True)
    assert "has backups in the clear" in release.job_log("resize")
    assert release.uids() == before
    application.check()
