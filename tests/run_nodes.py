"""Runs a cluster for a shell script.

    run_nodes.py BINARY DIRECTORY FIRST_ADDRESS SHARDS[,SHARDS]... [OPTION=VALUE]...

It prints a line once all nodes are ready. SIGTERM stops them, and the status says whether all stopped cleanly.
DIRECTORY keeps their data and logs.
"""

import contextlib
import signal
import sys
from ipaddress import IPv4Address
from pathlib import Path

from messina import Node, NodeError
from messina.loopback import PORT_OPTIONS
from messina.node import start_all

# Seconds. It only has to outlast an overloaded machine.
TIMEOUT = 180
# A script that kills this process must not leave the nodes behind.
DIE_WITH_PARENT = ("setpriv", "--pdeathsig=KILL")


def main(binary: str, directory: str, first: str, shards: str, *settings: str) -> None:
    options = dict(setting.split("=", 1) for setting in settings) | {"seeds": first}
    ports = {name: int(options.pop(name)) for name in PORT_OPTIONS if name in options}
    Path(directory).mkdir(exist_ok=True)
    nodes = []
    for number, smp in enumerate(shards.split(",")):
        address, own = str(IPv4Address(first) + number), options | {"smp": smp}
        nodes.append(Node(Path(binary), Path(directory), address, ports, own, wrapper=DIE_WITH_PARENT))
    start_all(nodes, TIMEOUT)
    # Only now, or the nodes would inherit the mask.
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    print("ready", flush=True)
    signal.sigwait([signal.SIGTERM])
    with contextlib.ExitStack() as stack:
        for node in reversed(nodes):
            stack.callback(node.stop)


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except NodeError as error:
        sys.exit(str(error))
