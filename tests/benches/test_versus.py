"""`benches/versus` without servers: options, steadiness, parsing and the report."""

import json
import re
import socket
from dataclasses import replace
from pathlib import Path

import pytest
from harness.process import BenchmarkError
from versus import cluster, latte, procfs, shards, warmup
from versus.comparison import BENCHMARK
from versus.options import Options
from versus.procfs import Usage
from versus.report import Report, cpu_table, number, times
from versus.results import Comparison, Measurement, Sample
from versus.servers import Cassandra, Messina
from versus.workloads import WORKLOADS

SAMPLE = Sample(
    ops_per_s=20_000,
    p50_ms=10,
    p99_ms=40,
    cpu_us_per_op=50,
    resident_mib=1_500,
    rows_per_op=1,
    jit_share=0,
    client_utilization=0.5,
)
FASTER = replace(SAMPLE, ops_per_s=100_000, p50_ms=2, p99_ms=4, cpu_us_per_op=5, resident_mib=150)


def options(line: str = "") -> Options:
    return BENCHMARK.parse(line.split(), [0, 1, 2, 3])


def report(line: str = "", messina: Sample = FASTER, *, steady: bool = True) -> Report:
    comparison = Comparison(
        "rows-read", Measurement(messina, True, []), Measurement(SAMPLE, steady, [])
    )
    return Report(options(line), "a machine", ["a version"], 0, [comparison])


def latte_report(**changes: object) -> str:
    result = {
        "cycle_count": 40_000,
        "row_count": 80_000,
        "elapsed_time_s": 2.0,
        "cpu_time_s": 1.0,
        "error_count": 0,
        "errors": [],
        "cycle_latency": {"percentiles": [{"value": float(index)} for index in range(15)]},
    }
    return json.dumps({"result": result | changes})


@pytest.mark.parametrize(
    ("throughputs", "steady"),
    [
        ([100, 100, 100], False),
        ([100, 100, 100, 100], True),
        ([10, 50, 100, 104, 108, 112], True),
        ([80, 120, 120, 80], True),
        ([100, 107, 114, 121], False),
        ([121, 114, 100, 93], False),
    ],
)
def test_steady_means_no_drift_over_four_windows(throughputs: list[int], steady: bool) -> None:
    assert warmup.is_steady([replace(SAMPLE, ops_per_s=each) for each in throughputs]) == steady


def test_falling_cpu_time_is_not_steady_when_the_client_limits_throughput() -> None:
    assert not warmup.is_steady([replace(SAMPLE, cpu_us_per_op=each) for each in (60, 55, 50, 45)])


def test_a_plateau_is_not_steady_while_the_jit_compiles() -> None:
    compiling = replace(SAMPLE, jit_share=0.3)
    assert not warmup.is_steady([SAMPLE, SAMPLE, compiling, SAMPLE])
    assert warmup.is_steady([compiling, compiling, SAMPLE, SAMPLE])


def test_warm_up_ends_when_steady_or_at_its_bound() -> None:
    assert len(warmup.warm_up(lambda: SAMPLE, 20)) == 4
    assert len(warmup.warm_up(lambda: replace(SAMPLE, jit_share=0.3), 20)) == 20


def test_a_sample_joins_the_latte_report_with_the_usage_of_the_server() -> None:
    before, after = Usage(10, 1, 0), Usage(12, 1.5, 64 << 20)
    assert latte.to_sample(latte.parse_report(latte_report()), before, after) == Sample(
        ops_per_s=20_000,
        p50_ms=6,
        p99_ms=11,
        cpu_us_per_op=50,
        resident_mib=64,
        rows_per_op=2,
        jit_share=0.25,
        client_utilization=0.5,
    )


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (latte_report(error_count=2, errors=["timed out"]), "2 requests failed: timed out"),
        (latte_report(cycle_count=0), "no operation completed"),
        (latte_report(cycle_latency={"percentiles": []}), "failed to parse"),
        ("{", "failed to parse"),
    ],
)
def test_a_failed_run_is_never_a_figure(text: str, message: str) -> None:
    with pytest.raises(BenchmarkError, match=message):
        latte.parse_report(text)


def test_only_a_contended_workload_counts_timeouts_and_goes_on() -> None:
    text = latte_report(row_count=39_000, errors=["client timeout"])
    parsed = latte.parse_report(text, contended=True)
    assert (parsed.operations, parsed.timeouts) == (39_000, 1_000)
    with pytest.raises(BenchmarkError, match="client timeout"):
        latte.parse_report(text)
    with pytest.raises(BenchmarkError, match="unavailable"):
        latte.parse_report(latte_report(errors=["unavailable"]), contended=True)


def test_stat_is_parsed_whatever_the_name() -> None:
    text = "7 (a) (b c) S 1 7 7 0 -1 4194304 90 0 0 0 250 50 8 9 20 0 3 0 123 456789 10 0\n"
    expected = procfs.Stat("a) (b c", 300 / procfs.TICKS_PER_S, 10 * procfs.PAGE_BYTES)
    assert procfs.parse_stat(text) == expected


@pytest.mark.parametrize(
    ("value", "text"), [(123_456.0, "123,000"), (37.24, "37.2"), (0.1234, "0.123"), (0.0, "0")]
)
def test_numbers_have_three_significant_digits(value: float, text: str) -> None:
    assert number(value) == text


@pytest.mark.parametrize(
    ("ratio", "text"),
    [(17.99, "17"), (0.3 / 0.1, "3.0"), (8.47, "8.4"), (123.4, "123"), (0.968, "0.96")],
)
def test_times_are_rounded_down(ratio: float, text: str) -> None:
    assert times(ratio) == f"{text} times"


def test_the_cpu_table_leaves_out_the_jit_and_what_the_baseline_did_not_run() -> None:
    def measured(cpu_us: float, jit_share: float = 0) -> Measurement:
        return Measurement(replace(SAMPLE, cpu_us_per_op=cpu_us, jit_share=jit_share), True, [])

    servers = {
        "Messina": {"a": measured(5), "b": measured(10)},
        "Baseline": {"a": measured(6)},
        "Cassandra": {"a": measured(200, 0.5), "b": measured(200)},
    }
    assert cpu_table(servers).splitlines()[2:] == [
        "| a | 5.00 | 6.00 | 100 | 1.20 | 20.00 |",
        "| b | 10.0 |  | 200 |  | 20.00 |",
    ]


def test_a_group_stands_for_its_workloads_in_their_order() -> None:
    assert options("ycsb-c ycsb").cases == [f"ycsb-{each}" for each in "cabfde"]


@pytest.mark.parametrize(
    ("line", "port", "is_hidden"),
    [("--shards 2", 19142, False), ("--shards 2 --unaware-driver", 0, True)],
)
def test_only_an_aware_driver_is_told_of_shards(line: str, port: int, is_hidden: bool) -> None:
    flags = Messina(Path("messina")).flags(options(line))
    assert (flags["smp"], flags["native_shard_aware_transport_port"]) == (2, port)
    assert flags.get("enable_shard_aware_drivers") == ("false" if is_hidden else None)


def test_requests_have_crossed_if_another_shard_executed_them() -> None:
    before = [shards.Counts(7, 900), shards.Counts(500, 3)]
    one_connection = [shards.Counts(1007, 1350), shards.Counts(500, 553)]
    assert shards.crossed_share(before, one_connection) == pytest.approx(0.55)
    routed = shards.crossed_share(before, [shards.Counts(457, 1350), shards.Counts(1050, 553)])
    assert routed == 0
    with pytest.raises(BenchmarkError, match="only 0% of the requests crossed"):
        shards.check_unaware(routed)
    with pytest.raises(BenchmarkError, match="no request"):
        shards.crossed_share(before, before)


def test_ratios_are_messina_over_cassandra() -> None:
    assert report().to_markdown().splitlines()[-1] == (
        "| rows-read | 100,000 / 20,000 (5.00) | 2.00 / 10.0 (0.20) | 4.00 / 40.0 (0.10)"
        " | 5.00 / 50.0 (0.10) | 150 / 1,500 (0.10) |"
    )
    ratios = json.loads(report().to_json())["comparisons"][0]["ratios"]
    assert (ratios["ops_per_s"], ratios["cpu_us_per_op"]) == (5, 0.1)


@pytest.mark.parametrize(
    ("given", "text"),
    [
        (report(steady=False), "| rows-read † |"),
        (report(steady=False), "Cassandra was not steady after 20 windows of warm-up in rows-read"),
        (report("--nodes 3"), "Three JVMs on a shared CPU flatter Messina"),
        (report("--quick"), "Do not quote"),
        (report(messina=replace(FASTER, client_utilization=0.98)), "latte's CPU, not Messina"),
        (report(messina=replace(FASTER, rows_per_op=0)), "rows-read is not comparable"),
        (replace(report(), background_utilization=0.6), "Other programs used 60 %"),
    ],
)
def test_the_report_says_what_distorts_it(given: Report, text: str) -> None:
    assert text in given.to_markdown()


def test_three_nodes_on_their_own_cpus_need_no_caveat() -> None:
    assert report("--nodes 3 --server-cpus 0,1,2").caveats() == []


@pytest.mark.parametrize("sync", ["batch", "periodic"])
def test_both_servers_get_the_same_durability(sync: str) -> None:
    given = options(f"--sync {sync}")
    assert Messina(Path("messina")).flags(given)["commitlog_sync"] == sync
    assert Cassandra(Path()).settings(given, 0)["commitlog_sync"] == sync


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("rows", "unknown case 'rows'"),
        ("--address 192.0.2.1", "loopback"),
        ("--client-cpu 0", "a CPU that no server uses"),
        ("--client-cpu 9", "only these CPUs"),
        ("--server-cpus 0,1", "one for each node"),
        ("--duration 0", "not a positive integer"),
        ("--cql-port 70000", "not a port"),
        ("--cql-port 7100", "must differ"),
        ("--shard-aware-port 9142", "must differ"),
        ("--unaware-driver", "--shards 2"),
        ("--baseline missing", "no such file"),
        ("--baseline-workloads rows-read", "needs --baseline"),
        (f"ycsb --baseline {__file__} --baseline-workloads headline", "not among the workloads"),
        ("--call-graph fp", "needs --profile"),
    ],
)
def test_bad_options_are_explained(
    line: str, message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        options(line)
    assert message in capsys.readouterr().err


def test_a_busy_port_is_an_error() -> None:
    with socket.create_server(("127.0.28.200", 0)) as listener:
        address, port = listener.getsockname()
        with pytest.raises(BenchmarkError, match=f"{port}: .* --cql-port"):
            cluster.check_ports(options(f"--address {address} --cql-port {port}"))


@pytest.mark.parametrize("name", WORKLOADS)
def test_the_script_of_a_workload_has_its_function_and_parameters(name: str) -> None:
    workload = WORKLOADS[name]
    text = workload.script.path.read_text()
    assert f"pub async fn {workload.function}(" in text
    parameters = set(re.findall(r'param!\("(\w+)"', text))
    assert {"replication_factor", *workload.script.quick_parameters} <= parameters
