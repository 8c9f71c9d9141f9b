"""Puts the rows of each workload where it expects them: in the memtable, or in data files."""

from dataclasses import dataclass, field
from pathlib import Path

from versus.bench import Bench
from versus.workloads import Script, Workload

# More than system tables write.
FLUSH_BYTES_MIN = 2**20


@dataclass
class Tables:
    bench: Bench
    loaded: list[Script] = field(default_factory=list)
    previous: Workload | None = None
    files_before_load: set[Path] = field(default_factory=set)

    def prepare(self, workload: Workload) -> None:
        script, previous = workload.script, self.previous
        self.previous = workload
        if previous and not script.flushed:
            # Earlier writes may have caused a flush, or left the memtable too full for the rows.
            is_fresh = previous.in_memtable and previous.script == script
            # The compactions of a large table must not fall to the next workload.
            if (workload.in_memtable and not is_fresh) or previous.script.flushed:
                self._settle()
        if script not in self.loaded:
            self.files_before_load = set(self.bench.data_files())
            with self.bench.unmeasured(f"loading {script.name}"):
                self.bench.latte.load(script)
            self.loaded.append(script)
        if script.flushed:
            self._settle()

    def has_flushed(self) -> bool:
        """Since the last load began."""
        files = self.bench.data_files()
        return sum(files[path] for path in files.keys() - self.files_before_load) > FLUSH_BYTES_MIN

    def _settle(self) -> None:
        with self.bench.unmeasured("flushing"):
            self.bench.settle()
        # A flush covers all tables, so the others must be loaded again.
        self.loaded = [script for script in self.loaded if script.flushed]
