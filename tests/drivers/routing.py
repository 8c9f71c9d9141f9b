"""Checks that a token-aware driver sent its reads to the nodes that have the keys.

    routing.py HOST:API_PORT KEYSPACE TABLE KEYS OUTPUT

OUTPUT is what a dialogue printed, with a line `routed KEY COORDINATOR` for each key from 0 to KEYS - 1.
The server says where the tablet of each key is: the driver's token map is what is tested.
"""

import json
import re
import sys
import urllib.request
from pathlib import Path

PROMISED_PERCENT = 95


def main():
    api, keyspace, table, keys, output = sys.argv[1:]

    def get(path):
        with urllib.request.urlopen(f"http://{api}/storage_service/{path}", timeout=30) as response:
            return json.load(response)

    reads = re.findall(r"^routed (\d+) (\S+)$", Path(output).read_text(), re.MULTILINE)
    assert [int(key) for key, _ in reads] == list(range(int(keys))), f"{len(reads)} reads for {keys} keys"
    assert keyspace in get("keyspaces?replication=tablets"), f"{keyspace} has no tablets"

    owners, misses = set(), []
    for key, coordinator in reads:
        # With more replicas, or all on one node, a driver could be right by chance.
        [owner] = get(f"natural_endpoints/{keyspace}?cf={table}&key={key}")
        owners.add(owner)
        if coordinator != owner:
            misses.append(f"key {key} is on {owner}, and was read through {coordinator}")
    assert len(owners) > 1, f"all keys are on {owners}"

    hits = len(reads) - len(misses)
    print(f"{hits} of {len(reads)} reads went to the replica")
    if 100 * hits < PROMISED_PERCENT * len(reads):
        sys.exit("\n".join([f"fewer than {PROMISED_PERCENT} %; the first misses:", *misses[:10]]))


if __name__ == "__main__":
    main()
