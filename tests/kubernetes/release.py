"""A release of the chart in its own namespace, and what an operator or a failure does to it."""

import base64
import json
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import requests
from environment import FOLDER, PACKAGING, api, pod_folder

CHART = PACKAGING / "helm/messina"
TIMEOUT = 240
PODS = [f"messina-rack1-{number}" for number in range(3)]


def run(*command, stdin="", fails=False):
    """Returns the output, and also the errors of a command that must fail."""
    result = subprocess.run(command, input=stdin, text=True, capture_output=True, timeout=3 * TIMEOUT, check=False)
    assert bool(result.returncode) == fails, f"{command}: exit code {result.returncode}\n{result.stdout}{result.stderr}"
    assert fails or "would violate PodSecurity" not in result.stderr, result.stderr
    return result.stdout + result.stderr * fails


def background(function, *arguments, **keywords):
    return ThreadPoolExecutor(1).submit(function, *arguments, **keywords)


def most_pods_down(history, pods=PODS):
    down, most = set(), 0
    for _, pod, event, *_ in map(str.split, history.splitlines()):
        if pod in pods:
            down = down - {pod} if event == "ready" else down | {pod}
            most = max(most, len(down))
    return most


class Release:
    def __init__(self, namespace):
        self.namespace, self.folder, self.values = namespace, FOLDER / namespace, {}
        self.folder.mkdir()
        labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        api.request("POST", "namespaces", {"metadata": {"name": namespace, "labels": labels}})

    def kubectl(self, *arguments, **keywords):
        return run("kubectl", "--namespace", self.namespace, *arguments, **keywords)

    def helm(self, command, *arguments, **keywords):
        flags = ("--namespace", self.namespace, "--wait", f"--timeout={TIMEOUT}s")
        running = background(run, "helm", command, "messina", *flags, *arguments, **keywords)
        self.until(running.done, 3 * TIMEOUT)
        return running.result()

    def install(self, chart=CHART, **values):
        self.values = values
        self.helm("install", chart, "--values=-", stdin=json.dumps(values))

    def upgrade(self, *flags, fails=False, **changes):
        values = self.values | {"restart": {"minReadySeconds": 0}} | changes
        output = self.helm("upgrade", CHART, "--values=-", *flags, stdin=json.dumps(values), fails=fails)
        if not fails:
            self.values = values
        return output

    def until(self, condition, timeout=TIMEOUT):
        deadline = time.monotonic() + timeout
        while True:
            assert not self.read("errors"), self.read("errors")
            if result := condition():
                return result
            assert time.monotonic() < deadline, f"the condition was not met within {timeout} s"
            time.sleep(0.3)

    def read(self, path):
        return (self.folder / path).read_text() if (self.folder / path).exists() else ""

    def pods(self, selector="app.kubernetes.io/component=node"):
        pods = api.request("GET", f"namespaces/{self.namespace}/pods?labelSelector={selector}")["items"]
        return {pod["metadata"]["name"]: pod for pod in pods}

    def uids(self):
        return {name: pod["metadata"]["uid"] for name, pod in self.pods().items()}

    def images(self):
        return {pod["spec"]["containers"][0]["image"] for pod in self.pods().values()}

    def revision(self):
        return str(json.loads(run("helm", "status", "messina", "--namespace", self.namespace, "--output=json"))["version"])

    def addresses(self):
        return {name: pod["status"].get("podIP") for name, pod in self.pods().items()}

    def ready(self):
        return [name for name, pod in self.pods().items() if api.is_ready(pod)]

    def job_log(self, job):
        return "".join(self.read(f"pods/{pod}/{job}.log") for pod in self.pods(f"job-name=messina-{job}"))

    def secret(self, name, key):
        return base64.b64decode(api.request("GET", f"namespaces/{self.namespace}/secrets/{name}")["data"][key]).decode()

    def exec(self, pod, *command, **keywords):
        return run(self.folder / "pods" / pod / "exec", *command, **keywords)

    def members(self, pod):
        """Returns the pod's `nodetool status`, by the names of the pods."""
        status = json.loads(self.exec(pod, "messina", "nodetool", "status", "--json"))
        members = {member["name"].split(".")[0]: member for member in status}
        return members if len(members) == len(status) else {}

    def host_ids(self, pods=PODS):
        """Waits until exactly these pods are ready members, and each sees all others up at their current addresses."""

        def agreed():
            if self.ready() != sorted(pods):
                return None
            expected = {pod: (True, address) for pod, address in self.addresses().items()}
            views = [self.members(pod) for pod in pods]
            if all({pod: (each["up"], each["address"]) for pod, each in view.items()} == expected for view in views):
                return [{pod: each["host_id"] for pod, each in view.items()} for view in views]
            return None

        first, *others = self.until(agreed)
        assert all(other == first for other in others)
        return first

    def probe(self, pod, path):
        """Returns `None` if the pod does not answer."""
        address = self.addresses().get(pod)
        try:
            return address and requests.get(f"http://{address}:9180/{path}", timeout=30)
        except requests.RequestException:
            return None

    def await_waiting(self, pod, reason):
        """Waits until the pod is live, and gives this reason for not being ready."""

        def waits():
            if (ready := self.probe(pod, "ready")) is None:
                return False
            assert ready.status_code == 503, ready.text
            return reason in ready.text

        self.until(waits)
        assert self.probe(pod, "live").status_code == 200
        self.until(lambda: reason in self.read(f"pods/{pod}/messina.log"))

    def delete(self, *pods, volumes=False):
        """Deletes the pods at once, and waits until they are gone."""
        old = {self.uids()[pod] for pod in pods}
        if volumes:
            self.kubectl("delete", "pvc", "--wait=false", *(f"data-{pod}" for pod in pods))
        self.kubectl("delete", "pod", "--wait=false", *pods)
        self.until(lambda: old.isdisjoint(self.uids().values()))

    def evict(self, pod):
        """Returns whether the disruption budget has allowed it."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        return bool(api.request("POST", f"namespaces/{self.namespace}/pods/{pod}/eviction", eviction, [429]))

    @contextmanager
    def fault(self, name, *pods):
        """The name is `down` or `unresolvable`."""
        files = [pod_folder(self.namespace, pod) / name for pod in pods]
        for file in files:
            file.touch()
        try:
            if name == "down":
                self.until(lambda: set(pods).isdisjoint(self.ready()))
            yield
        finally:
            for file in files:
                file.unlink()

    def describe(self):
        files = [*self.folder.glob("history"), *sorted(self.folder.glob("pods/*/*.log"))]
        return self.kubectl("get", "pods,pvc", "--output=wide") + run("tail", "--lines=25", *files)
