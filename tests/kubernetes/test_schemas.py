"""The API server accepts what the chart renders, with strict validation and the Pod Security level `restricted`."""

import json

import pytest
import yaml
from environment import fields
from release import CHART, run

MANY_VALUES = {
    "image": {"repository": "registry.example.com/messina", "digest": "sha256:" + "0" * 64},
    "imagePullSecrets": [{"name": "registry"}],
    "racks": [
        {"name": "a", "replicas": 100, "zone": "zone-a", "storage": {"size": "10Ti", "className": "local"}},
        {"name": "b", "replicas": 100, "nodeSelector": {"disk": "nvme"}},
    ],
    "tls": {"client": {"required": True, "existingSecret": "clients", "certificates": "required"}},
    "backup": {"location": "s3://bucket/prefix", "keepFor": "30d", "pointInTime": True, "credentialsSecret": "s3"},
    "holdUpgrade": True,
    "extraEnv": [{"name": "TZ", "value": "UTC"}, {"name": "MESSINA_OPTIONS_FILE", "value": "/options/messina.yaml"}],
    "extraVolumes": [{"name": "options", "configMap": {"name": "options"}}],
    "extraVolumeMounts": [{"name": "options", "mountPath": "/options"}],
    "podAntiAffinity": "required",
    "networkPolicy": {"enabled": True, "restFrom": [{"ipBlock": {"cidr": "10.1.0.0/16"}}]},
    "nodeSelector": {"pool": "database"},
    "tolerations": [{"key": "database", "operator": "Exists"}],
    "priorityClassName": "database",
    "podLabels": {"team": "1"},
    "podAnnotations": {"example.com/note": "true"},
    "serviceAccount": {"annotations": {"example.com/role": "backups"}},
    "podSecurityContext": {"runAsUser": None, "runAsGroup": None, "fsGroup": None},
    "monitoring": {"dashboard": {"enabled": True}},
}
VALIDATE = ("create", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--filename=-")


def render(release, values):
    return run(
        "helm", "template", "db", CHART, "--namespace", release.namespace, "--values=-", stdin=json.dumps(values)
    )


@pytest.mark.parametrize("values", [{}, MANY_VALUES], ids=["default", "many"])
def test_every_object_is_valid(release, values):
    rendered = render(release, values)
    accepted = release.kubectl(*VALIDATE, stdin=rendered)
    assert len(accepted.splitlines()) == len(list(filter(None, yaml.safe_load_all(rendered)))) > 0


def test_a_misspelled_field_or_a_privilege_would_be_noticed(release):
    rendered = render(release, {})
    misspelled = rendered.replace("readinessProbe", "readynessProbe")
    assert "unknown field" in release.kubectl(*VALIDATE, stdin=misspelled, fails=True)
    privileged = rendered.replace("runAsNonRoot: true", "runAsNonRoot: false")
    assert "would violate PodSecurity" in release.kubectl(*VALIDATE, stdin=privileged, fails=True)


def test_the_kubelet_refuses_a_field_that_it_does_not_model():
    with pytest.raises(AssertionError, match="subPath is not modelled"):
        fields.check({"containers": [{"volumeMounts": [{"subPath": "data"}]}]})
