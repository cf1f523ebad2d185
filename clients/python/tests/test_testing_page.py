"""Runs the files of docs/testing.md with pytest, in a project whose settings
name the developer's own server."""

import os
import re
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


@needs("xdist")
@needs("dotenv")
class TestingPageTest(TestCase):
    def setUp(self) -> None:
        self.project = Path(self.enterContext(tempfile.TemporaryDirectory()))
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

    def pytest(self, *arguments: str) -> str:
        """Runs pytest and returns its output. It checks that the developer's
        server was not contacted, and that the test servers are cleaned up."""
        path = [str(Path(BINARY).parent), os.environ["PATH"]]
        result = subprocess.run(
            [sys.executable, "-m", "pytest", "-q", *arguments],
            cwd=self.project,
            env={
                **self.settings,
                "PATH": os.pathsep.join(path),
                "PYTHONPATH": str(SOURCE),
                "PYTHONDONTWRITEBYTECODE": "1",
                "TMPDIR": str(self.project / "tmp"),
            },
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=300,
        )
        self.assertEqual(self.own_server.accepted, 0, result.stdout)
        # The script removes its directory after it has signaled its server.
        eventually(lambda: not list(self.project.glob("tmp/tmp.*")))
        return result.stdout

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
