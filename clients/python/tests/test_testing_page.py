"""Runs the files of docs/testing.md with pytest, in a project whose settings
name the developer's own server."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from .harness import BINARY, SOURCE, Proxy, TestCase, eventually, needs

PAGE = (SOURCE / "../../docs/testing.md").read_text()
FILES = dict(
    re.findall(r"^<!-- file: (\S+) -->\n```\w+\n(.*?)^```$", PAGE, re.M | re.S)
)

# The server does not start with either of these settings.
INVALID_SETTINGS = {"MAX_WAIT": "30", "NODE_ID": "1"}

APPLICATION = """
from dotenv import load_dotenv
from holdfast_lock import Client
load_dotenv()
locks = Client()
"""

# Each case leaves a lock and a done marker behind.
RESET_TEST = """
import pytest
from shop.models import locks

@pytest.mark.parametrize("attempt", range(2))
def test_starts_without_locks(attempt):
    assert list(locks.list()) == []
    locks.lock("leftover", exp=600)
    with locks.once("event/1", done=600):
        pass
    assert locks.check("event/1/done")
"""

KILLED_TEST = """
import os, signal

def test_dies():
    os.kill(os.getpid(), signal.SIGKILL)
"""

SLOW_TEST = """
import pathlib, signal, time
from shop.models import locks

def test_is_slow():
    signal.signal(signal.SIGHUP, signal.SIG_DFL)  # nohup may have ignored it
    with locks.hold("slow", exp=600):
        pathlib.Path("started").touch()
        time.sleep(600)
"""


@needs("xdist")
@needs("dotenv")
class TestingPageTest(TestCase):
    def setUp(self) -> None:
        self.project = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.addCleanup(self.kill_servers)
        self.path = [str(Path(BINARY).parent), *os.get_exec_path()]
        self.own_server = Proxy(self.server.port)
        self.addCleanup(self.own_server.close)
        self.settings = {
            **INVALID_SETTINGS,
            "HOLDFAST_SERVER": self.own_server.url,
            "HOLDFAST_TOKEN": "the-token-of-the-developer",
        }
        for directory in "shop", "tmp":
            (self.project / directory).mkdir()
        dotenv = "".join(f"{k}={v}\n" for k, v in self.settings.items())
        self.write({
            **FILES,
            ".env": dotenv,
            "shop/models.py": APPLICATION,
            "test_reset.py": RESET_TEST,
        })

    def write(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            (self.project / name).write_text(text)

    def servers(self) -> list[int]:
        """Returns the process IDs of the scripts and their servers. It finds
        them by their working directory, and only on Linux."""
        found = []
        for link in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (link / "cwd").readlink().parent == self.project / "tmp":
                    found.append(int(link.name))
        return found

    def kill_servers(self) -> None:
        for pid in self.servers():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        """Starts pytest in its own process group, as a shell does."""
        process = self.enterContext(subprocess.Popen(
            [sys.executable, "-m", "pytest", "-q", *arguments],
            cwd=self.project,
            env={
                **self.settings,
                "PATH": os.pathsep.join(self.path),
                "PYTHONPATH": str(SOURCE),
                "PYTHONDONTWRITEBYTECODE": "1",
                "TMPDIR": str(self.project / "tmp"),
            },
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            process_group=0,
        ))
        self.addCleanup(process.kill)
        return process

    def finish(self, process: subprocess.Popen[str]) -> str:
        """Waits for pytest and returns its output. It checks that the
        developer's server was not contacted, and that the test servers are
        cleaned up."""
        output, _ = process.communicate(timeout=300)
        self.assertEqual(self.own_server.accepted, 0, output)
        eventually(lambda: not self.servers())
        # The script removes its directory after it has signaled its server.
        eventually(lambda: not list(self.project.glob("tmp/tmp.*")))
        return output

    def pytest(self, *arguments: str) -> str:
        return self.finish(self.start(*arguments))

    def signal_during_a_test(self, number: int) -> tuple[int, str]:
        """Signals pytest's process group, as a terminal does. Returns pytest's
        exit status and output."""
        self.write({"test_slow.py": SLOW_TEST})
        process = self.start("test_slow.py")
        eventually((self.project / "started").exists, 120)
        if sys.platform == "linux":
            self.assertEqual(len(self.servers()), 2)
        os.killpg(process.pid, number)
        output = self.finish(process)
        return process.returncode, output

    def test_examples_pass_with_parallel_workers(self) -> None:
        # Both workers run every test, so they lock the same keys.
        output = self.pytest("-n", "2", "--dist", "each")
        self.assertRegex(output, r"(?m)^10 passed\b")

    def test_examples_fail_if_the_application_ignores_its_lock(self) -> None:
        examples = FILES["test_billing.py"]
        wrong = examples.replace('hold("billing"', 'hold("other"')
        self.write({"test_billing.py": wrong})
        output = self.pytest("-k", "mutual_exclusion")
        self.assertRegex(output, r"(?m)^1 failed, ")

    def test_server_stops_if_pytest_is_killed(self) -> None:
        self.write({"test_killed.py": KILLED_TEST})
        self.assertEqual(self.pytest("test_killed.py"), "")

    def test_ctrl_c_ends_pytest_without_another_error(self) -> None:
        status, output = self.signal_during_a_test(signal.SIGINT)
        self.assertEqual(status, 2, output)
        # Without its server, the fixture would retry and then fail.
        self.assertNotIn("Unavailable", output)

    def test_server_stops_if_the_terminal_closes(self) -> None:
        status, output = self.signal_during_a_test(signal.SIGHUP)
        self.assertEqual(status, -signal.SIGHUP, output)

    def test_error_says_that_holdfast_is_not_installed(self) -> None:
        tools = self.project / "bin"
        tools.mkdir()
        for name in "sh", "env", "mktemp", "rmdir":
            (tools / name).symlink_to(shutil.which(name))
        self.path = [str(tools)]
        self.assertRegex(
            self.pytest(), "holdfast did not start: .*No such file"
        )

    @needs("pytest_django")
    def test_plugin_is_loaded_before_the_models_of_django(self) -> None:
        (self.project / "conftest.py").rename(self.project / "lock_server.py")
        self.write({
            "shop/__init__.py": "",
            "settings.py": 'INSTALLED_APPS = ["shop"]\n',
            "pytest.ini": "[pytest]\n"
            "DJANGO_SETTINGS_MODULE = settings\n"
            "addopts = -p lock_server\n",
        })
        self.assertRegex(self.pytest("test_reset.py"), r"(?m)^2 passed\b")
