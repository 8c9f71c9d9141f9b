"""Runs a container as process 1 of its own namespaces, without privileges and with a read-only root."""

import json
import os
import shlex
import signal
import subprocess
from contextlib import suppress

from . import image, replace_file, variables


def write_cgroup(folder, limits):
    """Shows the limits without enforcing them. The machine's /proc decides whether a process reads v1 or v2."""
    memory = int(variables.quantity(limits.get("memory", "0")))
    quota = int(variables.quantity(limits.get("cpu", "0")) * 100_000)
    for name, value in {
        "cgroup.controllers": "cpu memory",
        "cpu.max": f"{quota or 'max'} 100000",
        "memory.max": memory or "max",
        "cpu/cpu.cfs_quota_us": quota or -1,
        "cpu/cpu.cfs_period_us": 100_000,
        "memory/memory.limit_in_bytes": memory or 2**63 - 4096,
    }.items():
        replace_file(folder / name, f"{value}\n".encode())


class Container:
    def __init__(self, pod, spec, network, volumes, scratch, folder):
        if spec["image"].endswith(f":{image.MISSING_TAG}"):
            raise variables.MissingError(f"image {spec['image']} not found", "ImagePullBackOff")
        hostname = pod["spec"].get("hostname", pod["metadata"]["name"])
        declared = variables.declared(pod, spec)
        security = pod["spec"]["securityContext"] | spec.get("securityContext", {})
        user, group = security.get("runAsUser", image.USER), security.get("runAsGroup", image.GROUP)
        as_user = [
            "/usr/bin/setpriv",
            f"--reuid={user}",
            f"--regid={group}",
            f"--groups={security.get('fsGroup', group)}",
        ]
        as_user += ["--no-new-privs", "--inh-caps=-all", "--bounding-set=-all"]
        as_user += ["/usr/bin/env", "-i", f"--chdir={spec.get('workingDir', image.WORKDIR)}"]
        as_user += map("=".join, (image.VARIABLES | {"HOSTNAME": hostname} | declared).items())

        write_cgroup(scratch / ".cgroup", spec["resources"].get("limits", {}))
        replace_file(scratch / ".message", b"", 0o666)
        mounts = image.mounts(spec["image"]) + image.bind(scratch / ".cgroup", "/sys/fs/cgroup")
        mounts += image.bind(scratch / ".message", spec["terminationMessagePath"], writable=True)
        mounts += [*image.bind(scratch / ".dns", "/.dns"), "--symlink", "/.dns/hosts", "/etc/hosts"]
        for mount in sorted(spec.get("volumeMounts", []), key=lambda mount: mount["mountPath"]):
            source, writable = volumes[mount["name"]]
            mounts += image.bind(source, mount["mountPath"], writable and not mount.get("readOnly"))

        reader, writer = os.pipe()
        command = ["nsenter", f"--net={network}", "bwrap", "--unshare-pid", "--as-pid-1", "--unshare-cgroup"]
        command += ["--unshare-uts", "--hostname", hostname, "--info-fd", str(writer), *mounts, "--remount-ro", "/"]
        command += as_user + variables.command(spec, declared)
        self.log = folder / f"{spec['name']}.log"
        self.process = self.spawn(command, pass_fds=[writer], start_new_session=True)
        os.close(writer)
        with open(reader) as information:
            self.pid = json.load(information)["child-pid"]
        self.enter = ["nsenter", f"--target={self.pid}", "--mount", "--net", "--pid", "--uts", "--cgroup", *as_user]
        replace_file(folder / "exec", f'#!/bin/sh\nexec {shlex.join(self.enter)} "$@"\n'.encode(), 0o755)

    def spawn(self, command, **arguments):
        with open(self.log, "a") as log:
            return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, **arguments)

    def running(self):
        return self.process.poll() is None

    def kill(self, number=signal.SIGKILL):
        if self.running():
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)
