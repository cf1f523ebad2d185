"""Runs a scenario in a private network with its own /etc/hosts.

The network has only a loopback interface, so every other address is
unroutable. This requires Linux namespaces.
"""

import os
import subprocess
import tempfile
from collections.abc import Iterable

_HOSTS_SIZE = 1024  # in bytes; more than any scenario needs

_UNSHARE = ["unshare", "--map-root-user", "--net", "--mount"]
_ENTER = """
PATH=$PATH:/usr/sbin ip link set lo up &&
mount --bind "$SCENARIO_HOSTS" /etc/hosts &&
exec "$@"
"""


def is_available() -> bool:
    """Returns whether this system allows a private network."""
    try:
        run(["true"])
    except (OSError, subprocess.CalledProcessError):
        return False
    return True


def run(command: list[str]) -> str:
    """Runs a command in a new private network, and returns its output."""
    with tempfile.NamedTemporaryFile() as hosts:
        # RESOLV_MULTI makes glibc return all addresses of a name in the file.
        env = {"SCENARIO_HOSTS": hosts.name, "RESOLV_MULTI": "on"}
        return subprocess.check_output(
            [*_UNSHARE, "sh", "-c", _ENTER, "-", *command],
            env=os.environ | env,
            text=True,
        )


def set_addresses(name: str, addresses: Iterable[str]) -> None:
    """Sets the addresses of a name in the caller's private network."""
    lines = [f"{address} {name}\n" for address in addresses]
    # Overwrite the file in one step, so that no lookup finds it empty.
    with open(os.environ["SCENARIO_HOSTS"], "r+") as hosts:
        hosts.write("".join(lines).ljust(_HOSTS_SIZE, "\n"))
