"""The package, installed as people do, outside the clone."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from .harness import SOURCE, TestCase

REPOSITORY = SOURCE.parent.parent


def _can_install():
    """Returns whether pip, setuptools and git are there."""
    if os.environ.get("HOLDFAST_TEST_ALL"):
        return True
    modules = [sys.executable, "-c", "import setuptools, pip, wheel"]
    found = subprocess.run(modules, stderr=subprocess.DEVNULL).returncode == 0
    return found and shutil.which("git") and (REPOSITORY / ".git").exists()


@unittest.skipUnless(_can_install(), "this test needs pip, wheel and git")
class InstallTest(TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def pip(self, *arguments):
        command = [sys.executable, "-m", "pip", *arguments]
        command += ["--no-build-isolation", "--no-deps", "--no-index", "-q"]
        environment = {**os.environ, "PIP_ROOT_USER_ACTION": "ignore"}
        subprocess.run(
            command, cwd=self.directory, env=environment, check=True
        )

    def assert_installed(self, package):
        target = self.directory / "installed"
        self.pip("install", "--target", str(target), package)
        program = (
            "import holdfast_lock, sys\n"
            "with holdfast_lock.Client(sys.argv[1]).hold('a') as held:\n"
            "    print(holdfast_lock.__file__)\n"
        )
        found = subprocess.run(
            [sys.executable, "-c", program, self.server.url],
            cwd=self.directory,
            env={**os.environ, "PYTHONPATH": str(target)},
            check=True,
            capture_output=True,
            text=True,
        ).stdout
        self.assertTrue(found.startswith(str(target)), found)
        self.assertTrue((target / "holdfast_lock/py.typed").exists())

    def test_from_a_git_url(self):
        url = f"git+file://{REPOSITORY}#subdirectory=clients/python"
        self.assert_installed(url)
        # It grows with the commits, so that `pip install -U` updates it.
        command = ["git", "rev-list", "--count", "HEAD"]
        count = subprocess.check_output(command, cwd=SOURCE, text=True)
        (about,) = self.directory.glob("installed/*.dist-info/METADATA")
        command = ["git", "show", "HEAD:VERSION"]
        release = subprocess.check_output(command, cwd=SOURCE, text=True)
        version = f"{release.strip()}+{count.strip()}"
        command = ["git", "tag", "--points-at", "HEAD"]
        tags = subprocess.check_output(command, cwd=SOURCE, text=True)
        if f"v{release.strip()}" in tags.split():
            version = release.strip()
        self.assertIn(f"\nVersion: {version}\n", about.read_text())

    def test_only_the_tagged_release_has_a_version_that_pypi_accepts(self):
        source = self.directory / "source"
        shutil.copytree(SOURCE, source)
        release = (REPOSITORY / "VERSION").read_text().strip()

        def git(*arguments):
            command = ["git", "-c", "user.name=test"]
            command += ["-c", "user.email=test@example.com", *arguments]
            subprocess.run(command, cwd=source, check=True)

        def version():
            command = [sys.executable, "-Wignore", "setup.py", "--version"]
            output = subprocess.check_output(command, cwd=source, text=True)
            return output.strip()

        git("init", "-q")
        git("add", ".")
        git("commit", "-qm", "release")
        git("tag", f"v{release}")
        self.assertEqual(version(), release)
        (source / "README.md").write_text("changed")
        self.assertEqual(version(), f"{release}+1")
        git("commit", "-qam", "later")
        git("tag", "v0.0.1")
        self.assertEqual(version(), f"{release}+2")

    def test_from_a_wheel(self):
        source = self.directory / "source"
        shutil.copytree(SOURCE, source)
        self.pip("wheel", "-w", "wheels", str(source))
        (wheel,) = (self.directory / "wheels").iterdir()
        self.assert_installed(str(wheel))
        (text,) = self.directory.glob("installed/*.dist-info/**/LICENSE")
        self.assertEqual(
            text.read_text(), (REPOSITORY / "LICENSE").read_text()
        )
