"""Makes the measurements that are missing, and writes the page once it has them all."""

import argparse
import os
import platform
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from harness import machine
from harness.cargo import ROOT
from harness.process import BenchmarkError, exit_with, progress, require, run
from versus import install
from versus.servers import Cassandra, Messina
from versus.vectors import plan as vectors

from performance import (
    build,
    charts,
    goals,
    idle,
    overload,
    page,
    readme,
    references,
    runner,
)
from performance.build import BASELINE, SERVER, Build
from performance.figures import Figures
from performance.plan import MEASUREMENTS, OPEN_LOOP, PROGRAMS, VERSUS, Measurement
from performance.store import Identity, Store

DESCRIPTION = f"""\
Generates {references.PAGE}, its plots and the README's headline from one build on this machine,
which must be otherwise idle. The measurements take about
{sum(each.minutes for each in MEASUREMENTS):.0f} minutes on two fast cores, after the builds
and the first installation of the tools. An interrupted run resumes when you repeat its
command. Missed goals are reported, but are no failure. Exits with 1 if other pages must change, and
with 2 if it cannot measure. Needs two CPUs, 10 GB below $TMPDIR, JDK 17, Maven, cargo and npm."""

OVERLOAD = [each for each in MEASUREMENTS if each.name in OPEN_LOOP.values()]

Draw = Callable[[Sequence[charts.Chart | charts.LineChart], Path], None]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="benches/performance/run", description=DESCRIPTION, allow_abbrev=False
    )
    option = parser.add_argument
    names = [each.name for each in MEASUREMENTS]
    option("--binary", type=Path, help="a built messina, in place of a build; needs --profile")
    option(
        "--programs", type=Path, help=f"the directory of {', '.join(PROGRAMS)} (that of --binary)"
    )
    option(
        "--profile",
        choices=build.PROFILES,
        help="how to build, or how --binary was built (packages, which is profile-guided)",
    )
    option(
        "--baseline",
        type=Path,
        help="the last release, in place of a build; its profile is release with --profile release, and else dist",
    )
    option(
        "--only",
        nargs="+",
        choices=names,
        metavar="NAME",
        help=f"measure only these: {', '.join(names)}",
    )
    option(
        "--overload",
        action="store_true",
        help="measure and rewrite only the section on overload, in about"
        f" {sum(each.minutes for each in OVERLOAD):.0f} minutes",
    )
    option(
        "--prepare", action="store_true", help="only build and install, which may share the machine"
    )
    option(
        "--quick",
        action="store_true",
        help="try the set-up on any machine, and leave the manual alone",
    )
    option(
        "--results",
        type=Path,
        default=ROOT / "target/performance",
        help="where results are kept (target/performance)",
    )
    options = parser.parse_args()
    if options.binary and not options.profile:
        parser.error("the page names the build, so give --profile with --binary")
    if options.programs and not options.binary:
        parser.error("--programs needs --binary")
    if options.overload and (options.only or options.baseline):
        parser.error("--overload excludes --only and --baseline")
    options.profile = options.profile or "packages"
    return options


def identify(built: Build, profile: str, *, quick: bool) -> Identity:
    require("findmnt", "util-linux")
    command = ["findmnt", "--noheadings", "--output", "FSTYPE", "--target", tempfile.gettempdir()]
    file_system = run("findmnt", command, ROOT, 60).split()[-1]
    if file_system == "tmpfs" and not quick:
        raise BenchmarkError(f"{tempfile.gettempdir()} is in memory; set TMPDIR to a disk")
    return Identity(
        version=Messina(built.files[SERVER]).version(),
        profile=profile,
        release=build.last_release() if BASELINE in built.files else None,
        digests=built.digests(),
        host=platform.node(),
        hardware=machine.hardware(),
        cpus=sorted(os.sched_getaffinity(0)),
        file_system=file_system,
        # Its version needs only the JDK, and not the jars.
        tools=f"{Cassandra(Path()).version()} and latte {install.LATTE_VERSION}",
        quick=quick,
    )


def prepare(measurements: Sequence[Measurement], built: Build, *, quick: bool) -> None:
    """Installs the tools first, so that a missing one does not end the run halfway."""
    if missing := {each.program for each in measurements} - {VERSUS, *built.files}:
        raise BenchmarkError(
            f"--programs has no {', '.join(sorted(missing))}; benches/README.md says how to build them"
        )
    for each in measurements:
        if each.needs_latte:
            install.latte()
        if each.needs_cassandra:
            install.cassandra()
            install.matplotlib()
        if each.name == "vectors":
            cpus = sorted(os.sched_getaffinity(0))
            vectors.prepare(vectors.BENCHMARK.parse(each.words(quick=quick)[1:], cpus))


def pending(measurements: Sequence[Measurement], store: Store) -> list[Measurement]:
    quick = store.identity.quick
    return [each for each in measurements if store.load(each.name, each.words(quick=quick)) is None]


def measure_all(
    measurements: Sequence[Measurement], store: Store, measure: Callable[[Measurement], str]
) -> None:
    """Goes on after a failure, because the others take long and do not depend on it."""
    failed, quick = [], store.identity.quick
    for each in measurements:
        progress(
            f"{each.name}: measuring" + ("" if quick else f" for about {each.minutes:g} minutes")
        )
        started = time.monotonic()
        try:
            output = measure(each)
        except idle.BusyError:
            raise
        except (BenchmarkError, OSError) as error:
            progress(f"error: {error}")
            failed.append(each.name)
        else:
            seconds = time.monotonic() - started
            store.save(each.name, each.words(quick=quick), output, seconds)
            progress(f"{each.name}: took {seconds / 60:.1f} minutes")
    if failed:
        raise BenchmarkError(f"{', '.join(failed)} failed; remove the cause, and {idle.RESUME}")


def publish_overload(store: Store, root: Path, draw: Draw) -> int:
    """Rewrites one section and its plots, and needs no results of the others."""
    identity, path = store.identity, root / references.PAGE
    outputs = {each.name: store.load(each.name, each.words(quick=identity.quick)) for each in OVERLOAD}
    figures = Figures({name: output for name, output in outputs.items() if output is not None})
    text = page.with_overload(path.read_text(), figures, identity)
    if identity.quick:
        path = store.directory / path.name
    draw(overload.plots(figures), path.parent)
    path.write_text(text)
    progress(f"wrote the section on overload of {path}")
    for miss in goals.overload_misses(figures):
        progress(f"missed goal: {miss}")
    return 0


def publish(store: Store, root: Path, draw: Draw) -> int:
    """Writes the page and its plots below `root`, or beside the results after a quick run."""
    identity, outputs = store.identity, {}
    for each in MEASUREMENTS:
        if (output := store.load(each.name, each.words(quick=identity.quick))) is not None:
            outputs[each.name] = output
    if missing := [each.name for each in MEASUREMENTS if each.name not in outputs]:
        progress(f"the page is not written yet, because it also needs {', '.join(missing)}")
        return 0
    figures = Figures(outputs)
    text = page.render(figures, identity)
    path = store.directory / "performance.md" if identity.quick else root / references.PAGE
    draw([charts.headline(figures, identity.release), charts.ycsb(figures), *overload.plots(figures)], path.parent)
    path.write_text(text)
    progress(f"wrote {path}")
    for name in "one-node", "three-nodes":
        for caveat in figures.document(name)["caveats"]:
            progress(f"note: {name}: {caveat}")
    for miss in goals.misses(figures, identity.release):
        progress(f"missed goal: {miss}")
    changes = [*references.broken_links(root, text)]
    if not identity.quick:
        if not readme.rewrite(root, readme.headline(figures, identity.profile)):
            changes.append(f"{readme.FILE}: put back the lines {readme.BEGIN} and {readme.END}")
        changes += references.stale_sentences(root, figures)
    for change in changes:
        progress(f"to change: {change}")
    return 1 if changes else 0


def main() -> int:
    options = parse()
    if options.binary:
        built = build.given(options.binary, options.programs or options.binary.parent)
    else:
        built = build.with_cargo(options.profile)
    # Our own build of the last release gets link-time optimisation, so a build without it cannot be compared.
    if options.baseline or (options.profile != "release" and not options.overload):
        built = build.with_baseline(built, options.baseline)
    store = Store(options.results.resolve(), identify(built, options.profile, quick=options.quick))
    built = built.copy_to(store.directory / "bin")
    progress(f"{store.identity.version}: the build and its results are in {store.directory}")
    chosen = [each for each in MEASUREMENTS if not options.only or each.name in options.only]
    measurements = pending(OVERLOAD if options.overload else chosen, store)
    prepare(measurements, built, quick=options.quick)
    if options.prepare:
        return 0
    measure_all(measurements, store, lambda each: runner.measure(each, built, store.directory, quick=options.quick))
    return (publish_overload if options.overload else publish)(store, ROOT, charts.draw)


if __name__ == "__main__":
    exit_with(main)
