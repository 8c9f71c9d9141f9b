"""Lints and renders the Helm chart. These tests need only `helm`, and start no pod."""

import json
import re
import subprocess
import tomllib
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).parents[2]
PACKAGING = ROOT / "node/server/packaging"
CHART = PACKAGING / "helm/messina"
# Generating the keys takes most of the time of a rendering.
OWN_TLS = "--set=tls.existingSecret=own"
CLAIM = {"persistentVolumeClaim": {"claimName": "backups"}}


def helm(*arguments, values=""):
    return subprocess.run(["helm", *arguments], input=values, capture_output=True, text=True, check=False)


def render(values="", chart=CHART):
    result = helm("template", "messina", chart, "--namespace=shop", OWN_TLS, "--values=-", values=values)
    assert result.returncode == 0, result.stderr
    return {f"{one['kind']}/{one['metadata']['name']}": one for one in yaml.safe_load_all(result.stdout) if one}


def pod(workload):
    return workload["spec"]["template"]


def arguments(workload):
    return pod(workload)["spec"]["containers"][0]["args"]


def variables(workload):
    listed = pod(workload)["spec"]["containers"][0]["env"]
    by_name = {one["name"]: one.get("value", one.get("valueFrom")) for one in listed}
    assert len(by_name) == len(listed)
    return by_name


def on_volume(volume, **backup):
    mounts = [{"name": "backups", "mountPath": "/backups/"}]
    volumes = [{"name": "backups"} | volume]
    return json.dumps({"backup": {"location": "/backups/a"} | backup, "extraVolumes": volumes, "extraVolumeMounts": mounts})


def manual_values():
    values = {}
    for block in re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/operations/kubernetes.md").read_text(), re.DOTALL):
        values |= yaml.safe_load(block)
    return json.dumps(values)


@pytest.fixture(scope="module")
def production(tmp_path_factory):
    """Renders the manual's values from a package, which must not depend on the checkout."""
    folder = tmp_path_factory.mktemp("package")
    helm("package", CHART, "--destination", folder).check_returncode()
    return render(manual_values(), next(folder.iterdir()))


def test_lint():
    result = helm("lint", "--strict", CHART)
    assert result.returncode == 0, result.stdout


def test_chart_has_the_version_of_the_server():
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == version


def test_scaling_changes_no_pod():
    before = render()["StatefulSet/messina-rack1"]
    after = render("racks: [{name: b, replicas: 100}, {name: rack1, replicas: 100}]")["StatefulSet/messina-rack1"]
    assert (before["spec"]["replicas"], after["spec"]["replicas"]) == (3, 100)
    assert pod(before) == pod(after)


@pytest.mark.parametrize("values", ["{}", "holdUpgrade: false", "holdUpgrade: null"])
def test_no_upgrade_is_held_by_default(values):
    """The values of an earlier chart, which `--reuse-values` takes, lack the key."""
    assert "MESSINA_HOLD_UPGRADE" not in json.dumps(render(values))


def test_the_hold_is_a_variable_because_the_previous_release_refuses_the_flag():
    free, held = render(), render("holdUpgrade: true")
    for name in ["StatefulSet/messina-rack1", "Job/messina-resize"]:
        assert variables(held[name]) == variables(free[name]) | {"MESSINA_HOLD_UPGRADE": "true"}
        assert arguments(held[name]) == arguments(free[name])


def test_a_cluster_id_reaches_the_nodes_and_turns_off_the_creation():
    cluster_id = "8e14e760-7fa8-11eb-bc66-000000000001"
    new, known = render(), render(f"clusterId: {cluster_id}")
    for name in ["StatefulSet/messina-rack1", "Job/messina-resize"]:
        assert variables(known[name]) == variables(new[name]) | {"MESSINA_CLUSTER_ID": cluster_id}
    assert [variables(one["Job/messina-init"])["INITIALIZE"] for one in (new, known)] == ["true", "false"]


def test_the_check_gets_the_arguments_and_option_variables_of_a_node():
    secret = {"secretKeyRef": {"name": "ldap", "key": "password"}}
    extra = [
        {"name": "HTTPS_PROXY", "value": "proxy"},
        {"name": "NAMESPACE", "value": "other"},
        {"name": "CPUS", "valueFrom": {"resourceFieldRef": {"containerName": "messina", "resource": "limits.cpu"}}},
        {"name": "MESSINA_SMP", "value": "$(CPUS)"},
        {"name": "MESSINA_API_HOST_NAMES", "value": "$(NAMESPACE)"},
        {"name": "MESSINA_LDAP_BIND_PASSWORD", "valueFrom": secret},
        {"name": "CASSANDRA_NUM_TOKENS", "value": "8"},
    ]
    rendered = render(json.dumps({"extraEnv": extra}))
    node, job = rendered["StatefulSet/messina-rack1"], rendered["Job/messina-resize"]
    assert arguments(job) == arguments(node)
    expected = variables(node) | {"NAMESPACE": "shop", "CPUS": {"resourceFieldRef": {"resource": "limits.cpu"}}}
    del expected["HTTPS_PROXY"]
    assert {name: value for name, value in variables(job).items() if name in variables(node)} == expected
    assert variables(node)["CPUS"] == extra[2]["valueFrom"]
    assert variables(job)["NODE_MEMORY_LIMIT"] == "2Gi"
    assert "MESSINA_SMP" not in variables(rendered["Job/messina-restart"])


@pytest.mark.parametrize(
    ("values", "is_mounted"),
    [
        ({}, False),
        ({"options": {"options_file": "/own/messina.yaml"}}, True),
        ({"extraEnv": [{"name": "MESSINA_CONFIG", "value": "/own/messina.yaml"}]}, True),
    ],
)
def test_the_check_mounts_extra_volumes_only_for_an_options_file(values, is_mounted):
    volume, mount = {"name": "own", "configMap": {"name": "own"}}, {"name": "own", "mountPath": "/own"}
    rendered = render(json.dumps(values | {"extraVolumes": [volume], "extraVolumeMounts": [mount]}))
    spec = pod(rendered["Job/messina-resize"])["spec"]
    assert (volume in spec["volumes"]) == (mount in spec["containers"][0]["volumeMounts"]) == is_mounted
    assert volume not in pod(rendered["Job/messina-restart"])["spec"]["volumes"]


def test_budget_and_services_select_all_racks_and_no_job(production):
    labels = {name: pod(one)["metadata"]["labels"] for name, one in production.items() if "template" in one.get("spec", {})}
    for name in ["PodDisruptionBudget/messina", "Service/messina", "Service/messina-nodes", "PodMonitor/messina"]:
        selector = production[name]["spec"]["selector"]
        wanted = selector.get("matchLabels", selector).items()
        assert {one for one in labels if wanted <= labels[one].items()} == {f"StatefulSet/messina-{rack}" for rack in "abc"}


def test_the_network_policy_closes_only_rest_and_admits_nodes_and_jobs():
    production = render("{networkPolicy: {enabled: true}, racks: [{name: a, replicas: 3}]}")
    policy, node = production["NetworkPolicy/messina"]["spec"], pod(production["StatefulSet/messina-a"])
    assert policy["podSelector"] == {"matchLabels": production["Service/messina-nodes"]["spec"]["selector"]}
    assert policy["policyTypes"] == ["Ingress"]
    public, rest = policy["ingress"]
    ports = {one["name"]: {"port": one["containerPort"]} for one in node["spec"]["containers"][0]["ports"]}
    assert rest["ports"] == [ports.pop("api")]
    assert public == {"ports": list(ports.values())}
    labels = {"app.kubernetes.io/name": "messina", "app.kubernetes.io/instance": "messina"}
    assert rest["from"] == [{"podSelector": {"matchLabels": labels}}]
    for name in ["StatefulSet/messina-a", "Job/messina-init", "Job/messina-resize", "Job/messina-restart"]:
        assert labels.items() <= pod(production[name])["metadata"]["labels"].items()


def test_the_network_policy_takes_peers_and_is_off_by_default():
    peers = [{"ipBlock": {"cidr": "10.1.0.0/16"}}]
    policy = render(json.dumps({"networkPolicy": {"enabled": True, "restFrom": peers}}))["NetworkPolicy/messina"]
    assert policy["spec"]["ingress"][1]["from"][1:] == peers
    assert "NetworkPolicy/messina" not in render("{}")


def test_the_contact_point_has_both_cql_ports(production):
    assert [one["port"] for one in production["Service/messina"]["spec"]["ports"]] == [9042, 19042]


def test_no_search_domain_applies_to_the_seeds(production):
    seeds = "messina-nodes.shop.svc.cluster.local."
    assert f"--seeds={seeds}" in arguments(production["StatefulSet/messina-a"])
    assert {"name": "SEEDS", "value": seeds} in pod(production["Job/messina-init"])["spec"]["containers"][0]["env"]


def test_argo_cd_may_delete_no_claim(production):
    (claim,) = production["StatefulSet/messina-a"]["spec"]["volumeClaimTemplates"]
    assert claim["metadata"]["annotations"]["argocd.argoproj.io/sync-options"] == "Prune=false,Delete=false"


def test_each_rack_stays_in_its_zone(production):
    for rack in "abc":
        spec = pod(production[f"StatefulSet/messina-{rack}"])["spec"]
        assert spec["nodeSelector"] == {"topology.kubernetes.io/zone": f"eu-west-1{rack}"}
        assert list(spec["affinity"]["podAntiAffinity"]) == ["requiredDuringSchedulingIgnoredDuringExecution"]


def test_jobs_can_change_only_their_own_pods(production):
    pods = [f"messina-{rack}-{ordinal}" for rack in "abc" for ordinal in range(2)]
    rules = production["Role/messina-jobs"]["rules"]
    assert [rule["resourceNames"] for rule in rules if rule["verbs"] != ["list"]] == [pods, pods]


def test_backup_values_become_the_schedule(production):
    expected = ["s3://backups/messina", "--interval=12h", "--keep-for=30d", "--point-in-time", "--verify-interval=7d"]
    assert arguments(production["Job/messina-init"]) == arguments(production["Job/messina-restart"]) == expected


def test_another_directory_of_the_backup_volume_changes_no_pod():
    before, after = (render(on_volume(CLAIM, location=one))["StatefulSet/messina-rack1"] for one in ["/backups/a", "/backups/b"])
    assert "--backup-allowed-locations=/backups" in arguments(before)
    assert pod(before) == pod(after)


def test_the_notes_warn_of_backups_on_a_host_path():
    for volume, is_warned in [({"hostPath": {"path": "/mnt"}}, True), (CLAIM, False)]:
        installed = helm("install", "messina", CHART, "--dry-run=client", OWN_TLS, "--values=-", values=on_volume(volume))
        assert installed.returncode == 0, installed.stderr
        assert ("is on a hostPath" in installed.stdout) == is_warned


def test_a_shared_host_path_and_the_limits_of_a_schedule_are_accepted():
    rendered = render(on_volume({"hostPath": {"path": "/mnt"}}, keepFor="24h", verifyInterval="0s"))
    assert arguments(rendered["Job/messina-restart"]) == ["/backups/a", "--interval=1d", "--keep-for=24h", "--verify-interval=0s"]
    assert variables(rendered["Job/messina-resize"])["BACKUP_LOCATION"] == "/backups/a"


def test_monitoring_has_the_packaged_files_for_this_release_alone(production):
    def expressions(rules):
        return [rule["expr"] for group in rules["groups"] for rule in group["rules"]]

    def without_job(expression):
        return re.sub(r'\{job="[^"]*"\}|job="[^"]*",', "", expression)

    rendered = expressions(production["PrometheusRule/messina"]["spec"])
    packaged = expressions(yaml.safe_load((PACKAGING / "monitoring/alerts.yml").read_text()))
    assert all('job="shop/messina"' in one for one in rendered)
    assert list(map(without_job, rendered[:-1])) == list(map(without_job, packaged))
    dashboard = production["ConfigMap/messina-dashboard"]["data"]["messina.json"]
    assert json.loads(dashboard) == json.loads((PACKAGING / "monitoring/dashboard.json").read_text())


def test_alerts_have_their_namespace_and_cover_pods_that_are_no_targets(production):
    rules = [rule for group in production["PrometheusRule/messina"]["spec"]["groups"] for rule in group["rules"]]
    assert {rule["labels"].get("namespace") for rule in rules} == {"shop"}
    assert rules[-1]["expr"] == 'count by (job) (up{job="shop/messina"}) < 6 or 0 * absent(up{job="shop/messina"})'


def test_options_keep_their_text_and_numbers():
    options = {"size": 5368709120, "flag": False, "list": ["a", "b"], "map": {"cn=a,dc=b": ["c"]}, "text": "$(POD_IP)\n{{"}
    values = {"clusterName": 'a: "b" #$$', "racks": [{"name": "01", "replicas": 3}], "options": options}
    assert set(arguments(render(json.dumps(values))["StatefulSet/messina-01"])) >= {
        '--cluster-name=a: "b" #$$$$',
        "--rack=01",
        "--size=5368709120",
        "--flag=false",
        "--list=a,b",
        '--map={"cn=a,dc=b":["c"]}',
        "--text=$$(POD_IP)\n{{",
    }


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ("replicas: 5", "'replicas' not allowed"),
        ("image: {repository: 'example.com:5000/messina:1'}", "move that to image.tag"),
        ("racks: []", "/racks"),
        ("racks: [{name: a}]", "missing property 'replicas'"),
        ("racks: [{name: a, replicas: 2}]", "set allowLowReplication"),
        ("racks: [{name: a, replicas: 2}, {name: a, replicas: 2}]", "twice"),
        (f"racks: [{{name: {'a' * 45}, replicas: 3}}]", "more than 52 characters"),
        ("podSecurityContext: {runAsUser: 0}", "/runAsUser"),
        ("podLabels: {app.kubernetes.io/name: a}", "selects its pods"),
        ("resources: {limits: {cpu: null}}", "options.smp"),
        ("options: {wait_for_init: false}", "the chart controls"),
        ("clusterId: production", "/clusterId"),
        ("options: {cluster_id: a}", "use clusterId"),
        ("holdUpgrade: 'false'", "/holdUpgrade"),
        ("options: {hold_upgrade: true}", "use holdUpgrade"),
        ("extraEnv: [{name: MESSINA_HOLD_UPGRADE, value: 'true'}]", "use holdUpgrade"),
        ("options: {backend: memory}", "loses its data"),
        ("options: {authenticator: AllowAllAuthenticator}", "without authentication"),
        ("extraEnv: [{name: MESSINA_COMMITLOG_DIRECTORY, value: /tmp}]", "would be lost"),
        ("extraVolumeMounts: [{name: a, mountPath: /var/lib/messina/data}]", "would hide"),
        ("externalSeeds: [a]", "clusterName"),
        ("tls: {client: {certificates: optional}}", "another CA"),
        ("backup: {keepFor: 30d}", "set backup.location"),
        ("backup: {location: /tmp/backups}", "all pods share"),
        (on_volume({"emptyDir": {}}), "all pods share"),
        (on_volume({"configMap": {"name": "a"}}), "all pods share"),
        (on_volume(CLAIM, region="eu-west-1"), "only to an s3://"),
        ("backup: {location: 's3://a', interval: 2d, keepFor: 47h}", "keepFor must be between"),
        ("backup: {location: 's3://a', keepFor: 99999999999999999999d}", "keepFor must be between"),
        ("backup: {location: 's3://a', interval: 0s}", "backup.interval must be between"),
        ("backup: {location: 's3://a', verifyInterval: 366d}", "verifyInterval must be between"),
    ],
)
def test_bad_values_are_refused(values, message):
    result = helm("template", "messina", CHART, OWN_TLS, "--values=-", values=values)
    assert result.returncode == 1
    assert message in result.stderr
