"""Real databases for tests."""

import functools
import os
import pwd
import shutil
import signal
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

from .harness import eventually


def _somebody_else():
    """Selects another user if the tests run as root, because PostgreSQL
    refuses to start as root."""
    if os.getuid():
        return {}
    for name in "postgres", "nobody":
        try:
            user = pwd.getpwnam(name)
            return {"user": user.pw_uid, "group": user.pw_gid}
        except KeyError:
            pass
    return {}


class Postgres:
    """A PostgreSQL server that listens only on a Unix socket in its own
    directory."""

    def __init__(self):
        self.directory = tempfile.mkdtemp(prefix="fence")
        user = _somebody_else()
        if user:
            os.chown(self.directory, user["user"], user["group"])
        run = functools.partial(
            subprocess.run,
            cwd=self.directory,
            env={**os.environ, "LC_ALL": "C"},
            check=True,
            capture_output=True,
            timeout=60,
            **user,
        )
        data = f"{self.directory}/data"
        self.programs = _programs()
        run(
            [self.programs / "initdb", "-D", data, "-U", "fence"]
            + ["-A", "trust", "-E", "UTF8", "--no-sync"]
        )
        options = f"-k {self.directory} -h '' -c fsync=off"
        log = f"{self.directory}/log"
        run(
            [self.programs / "pg_ctl", "start", "-w", "-D", data]
            + ["-l", log, "-o", options]
        )
        pid = Path(data, "postmaster.pid").read_text().split()[0]
        self.pid = int(pid)

    @property
    def address(self):
        return f"host={self.directory} user=fence dbname=postgres"

    def remove(self):
        os.kill(self.pid, signal.SIGQUIT)
        while Path(f"/proc/{self.pid}").exists():
            pass
        shutil.rmtree(self.directory)


def _programs():
    """Returns where initdb is; Debian keeps it out of PATH."""
    found = sorted(
        Path("/usr/lib/postgresql").glob("*/bin"),
        key=lambda path: float(path.parent.name),
    )
    if found:
        return found[-1]
    initdb = shutil.which("initdb")
    if initdb:
        return Path(initdb).parent
    raise unittest.SkipTest("this test needs PostgreSQL")


class MariaDB:
    """A MariaDB server that listens only on a Unix socket in its own
    directory."""

    def __init__(self):
        self.directory = tempfile.mkdtemp(prefix="fence")
        self.socket = f"{self.directory}/socket"
        user = [] if os.getuid() else ["--user=root"]
        data = f"--datadir={self.directory}/data"
        subprocess.run(
            ["mariadb-install-db", "--no-defaults", data, "--skip-test-db"]
            + ["--auth-root-authentication-method=normal", *user],
            check=True,
            capture_output=True,
            timeout=60,
        )
        server = shutil.which("mariadbd") or "/usr/sbin/mariadbd"
        self.process = subprocess.Popen(
            [server, "--no-defaults", data, f"--socket={self.socket}"]
            + [f"--pid-file={self.directory}/pid", "--skip-networking", *user],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )

    def remove(self):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.directory)


@functools.cache
def postgres():
    """Returns the PostgreSQL server that a module's tests share."""
    server = Postgres()
    unittest.addModuleCleanup(server.remove)
    unittest.addModuleCleanup(postgres.cache_clear)
    return server


@functools.cache
def mariadb():
    """Returns the MariaDB server that a module's tests share."""
    server = MariaDB()
    unittest.addModuleCleanup(server.remove)
    unittest.addModuleCleanup(mariadb.cache_clear)

    def answers():
        try:
            with socket.socket(socket.AF_UNIX) as sock:
                sock.connect(server.socket)
                return sock.recv(1)  # it greets first
        except OSError:
            return False

    eventually(answers, 60)
    return server
