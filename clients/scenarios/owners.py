"""The processes that lock keys in a scenario; see run.py."""

import contextlib
import os
import queue
import subprocess
import threading

from tests.harness import BINARY

TIMEOUT = 60


class Driver:
    """A driver process, which executes commands and reports their results."""

    def __init__(self, command, url, seats="", env=None, log=None):
        self.process = subprocess.Popen(
            command,
            env={
                **os.environ,
                "HOLDFAST_SERVER": url,
                "SEATS": seats,
                **(env or {}),
            },
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=log,
            text=True,
            bufsize=1,
        )
        self.said = {}
        self.unsupported = False  # whether it has reported that word
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        for line in self.process.stdout:
            self._on_report(*line.split())

    def _on_report(self, name: str, word: str = "") -> None:
        if word == "unsupported":
            self.unsupported = True
        self.of(name).put(word)

    def of(self, name):
        return self.said.setdefault(name, queue.Queue())

    def write(self, line):
        status = self.process.poll()
        assert status is None, f"the driver has exited with status {status}"
        self.process.stdin.write(line + "\n")

    def expect(self, name, word):
        try:
            got = self.of(name).get(timeout=TIMEOUT)
        except queue.Empty:
            raise AssertionError(f"no report within {TIMEOUT} s") from None
        if got != word:
            raise AssertionError(f"{name} is {got}, not {word}")

    def end(self):
        self.process.kill()
        self.process.wait()
        with contextlib.suppress(BrokenPipeError):  # it has exited earlier
            self.process.stdin.close()


class Command(Driver):
    """A `holdfast run --done` process, which acts as a single owner."""

    WORDS = {0: "did", 1: "failed", 75: "locked", 76: "lost", 77: "done"}

    def __init__(self, url, key, done, env):
        command = "echo run works; read status; exit $status"
        options = ["-q", "-k", key, "--done", f"{done}ms"]
        super().__init__(
            [BINARY, "run", *options, "--", "sh", "-c", command], url, env=env
        )

    def _read(self):
        super()._read()
        status = self.process.wait()
        self.of("run").put(self.WORDS.get(status, f"ended with {status}"))

    def write(self, line):
        super().write("0" if line == "run finish" else "1")

    def end(self):
        self.process.terminate()  # also stops the child command
        self.process.wait()
        self.process.stdin.close()
