"""Random writes of every kind to a few rows, for `messina copy --follow`."""

import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

COLUMNS = """(k int, a int, b int, s int STATIC, sl list<int> STATIC, v int, f frozen<list<int>>, e set<int>, l list<int>,
    m map<int, int>, u place, PRIMARY KEY (k, a, b)) WITH CLUSTERING ORDER BY (a DESC, b ASC)"""
# Each `#` becomes a small number.
ASSIGNMENTS = """v = #; v = null; f = [#, #], v = null; s = #, v = #; e = {#, #}; e = e + {#}; e = e - {#}; e = null; l = [#, #];
    l = l + [#]; l = l + [#, #]; l = [#, #] + l; l = l - [#]; l[0] = #; l[1] = null; l = null; m = {#: #}; m[#] = #;
    m[#] = null, v = #; u = {x: #}; u.y = #; u.x = null, u.y = #"""
ROW = "WHERE k = $k AND a = # AND b = #"
WRITES = [
    *(f"UPDATE $t $using SET {assignment} {ROW}" for assignment in ASSIGNMENTS.split(";")),
    *(f"UPDATE $t $using SET {one} WHERE k = $k" for one in ("s = null", "sl = sl + [#]", "sl = [#] + sl", "sl = sl - [#]")),
    "INSERT INTO $t (k, a, b) VALUES ($k, #, #)",
    "INSERT INTO $t (k, a, b, v, f, e, l, u) VALUES ($k, #, #, #, null, {#}, [#], {y: #}) $using",
    f"BEGIN UNLOGGED BATCH UPDATE $t USING TTL 7000 SET v = # {ROW}; UPDATE $t SET l = l + [#] {ROW}; APPLY BATCH",
    f"DELETE v, f, e, l, m, u FROM $t {ROW}",
    f"DELETE FROM $t {ROW}",
]
RANGES = ["", "AND a = #", "AND a > #", "AND a = # AND b <= #", "AND (a, b) >= (#, #)", "AND (a, b) > (0, #) AND (a, b) < (2, #)"]


def statement(rng, table, takes_times, step):
    """The busy partitions move on with the steps, so that later writes do not cover up a difference."""
    text = rng.choice(WRITES) if rng.random() < 0.97 else f"DELETE FROM $t WHERE k = $k {rng.choice(RANGES)}"
    using = rng.choice(["", "", "USING TTL 0", "USING TTL 5000"])
    if takes_times and rng.random() < 0.1:
        # Tombstones are not copied, so only partitions without deletes get back-dated writes.
        assignment = rng.choice(["v = #", "e = e + {#}", "l = l + [#]", "m[#] = #", "u.x = #"])
        text = f"UPDATE $t $using SET {assignment} WHERE k = -1# AND a = # AND b = 0"
        using = f"USING TTL 6000 AND TIMESTAMP {rng.randrange(10**15)}"
    elif not takes_times and rng.random() < 0.05:
        deletion = f"DELETE FROM $t WHERE k = $k {rng.choice(['', 'AND a >= 1', 'AND a = 1 AND b = 1'])}"
        text = f"BEGIN TRANSACTION {deletion}; INSERT INTO $t (k, a, b, v) VALUES ($k, 1, 1, #); COMMIT TRANSACTION"
    text = text.replace("$t", table).replace("$using", using).replace("$k", str(max(0, step // 25 - int(rng.expovariate(1)))))
    return "".join(str(rng.randrange(3)) if character == "#" else character for character in text)


@contextmanager
def repeating(write, seed):
    """Calls `write(rng, step)` 100 times, and then again and again during the block."""
    rng, steps, is_over = random.Random(seed), itertools.count(), threading.Event()

    def repeat():
        while not is_over.is_set():
            write(rng, next(steps))
            time.sleep(0.02)

    for _ in range(100):
        write(rng, next(steps))
    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(repeat)
        try:
            yield
        finally:
            is_over.set()
        writer.result()
