"""Commands that run beside a test, and waiting for what they do."""

import json
import subprocess
import time

# Seconds. No test measures time, so this only has to outlast an overloaded machine.
TIMEOUT = 180


class Background:
    """A process whose standard output and error go to files."""

    def __init__(self, command, directory, name):
        self._out, self._err = directory / f"{name}.out", directory / f"{name}.err"
        with self._out.open("wb") as out, self._err.open("wb") as err:
            self.process = subprocess.Popen(command, cwd=directory, stdin=subprocess.DEVNULL, stdout=out, stderr=err)

    def text(self):
        return self._out.read_text(errors="replace") + self._err.read_text(errors="replace")

    def lines(self):
        """The whole lines of JSON so far."""
        return [json.loads(line) for line in self._out.read_bytes().split(b"\n")[:-1]]

    def until(self, condition):
        """Waits for a condition, and fails if the process ends first."""
        deadline = time.monotonic() + TIMEOUT
        while True:
            is_running = self.process.poll() is None
            if condition():
                return
            assert is_running and time.monotonic() < deadline, self.text()[-5000:]
            time.sleep(0.05)

    def expect(self, text):
        self.until(lambda: text in self.text())

    def end(self, status=0):
        self.until(lambda: self.process.poll() is not None)
        assert self.process.returncode == status, self.text()[-5000:]
        return self

    def kill(self):
        self.process.kill()
        self.process.wait()


class BackgroundNode(Background):
    """The process of a `messina.Node` that may never become ready."""

    def __init__(self, node):
        self._node, self.process = node, node.spawn()

    def text(self):
        return self._node.log()
