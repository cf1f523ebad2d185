"""The drivers of all clients, for sweep.py and foreign.py."""

import subprocess
import sys
from collections.abc import Collection
from pathlib import Path

HERE = Path(__file__).resolve().parent

CLIENTS = "go", "threads", "asyncio", "typescript", "typescript-http", "run"


def prepare(
    clients: Collection[str], work: str
) -> tuple[dict[str, list[str]], dict[str, str]]:
    """Returns the command for each client, and the drivers' environment. The
    directory `work` receives the compiled files."""
    if "go" in clients:
        build = "go", "build", "-o", f"{work}/driver", "."
        subprocess.run(build, cwd=HERE, check=True)
    commands = {
        "go": [f"{work}/driver"],
        "threads": [sys.executable, f"{HERE}/driver_sync.py", "on-lost"],
        "asyncio": [sys.executable, f"{HERE}/driver.py"],
        "typescript": ["node", f"{HERE}/driver.mjs"],
        "typescript-http": ["node", f"{HERE}/driver.mjs", "http"],
        "run": [sys.executable, f"{HERE}/driver_run.py"],
    }
    # Without cached bytecode, each Python driver would compile the client.
    env = {"PYTHONPYCACHEPREFIX": work, "PYTHONDONTWRITEBYTECODE": ""}
    return commands, env
