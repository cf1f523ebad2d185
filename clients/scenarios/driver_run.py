"""A scenario driver that starts a `holdfast run` process for each owner;
run.py describes the protocol. It supports only the commands that foreign.py
and sweep.py need, and a time limit at which the job stops. A standby (`lead`)
is a process that waits for its key."""

import contextlib
import os
import signal
import subprocess
import sys
import threading
from urllib.parse import quote

# The command under the lock. It works until it can read a line.
SCRIPT = """
trap 'echo interrupted; exit 1' TERM
echo started "$HOLDFAST_UID" $HOLDFAST_TOKEN_1 $HOLDFAST_TOKEN_2
read line
"""

# The reports for the exit statuses of `holdfast run`.
WORDS = {
    69: "unavailable", 75: "locked", 76: "lost", 77: "done", 124: "time_limit",
}

FLAGS = {
    "exp": "--exp={}ms",
    "wait": "--wait={}ms",
    "mode": "--{}",
    "limit": "--limit={}",
    "slots": "--slots={}",
    "timelimit": "--time-limit={}ms",
}


def say(name: str, word: str) -> None:
    os.write(sys.stdout.fileno(), f"{name} {word}\n".encode())


class Run:
    """The `holdfast run` process of one owner."""

    def __init__(self, name: str, verb: str, key: str, *words: str) -> None:
        self.name = name
        self.is_job = verb == "once"
        self.uid = ""
        self.gave_up = False
        options = dict(word.split("=") for word in words if "=" in word)
        env = dict(os.environ)
        if "within" in options:
            env["HOLDFAST_WITHIN"] = runs[options.pop("within")].uid
        flags = [FLAGS[option].format(v) for option, v in options.items()]
        flags += client_flags
        if self.is_job:
            flags.append(f"--done={words[0]}ms")
        command = [env["HOLDFAST_TEST_SERVER"], "run", "-k", key, *flags]
        self.process = subprocess.Popen(
            [*command, "--", "sh", "-c", SCRIPT],
            env=env,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.log = ""
        self.logger = threading.Thread(target=self.copy_log, daemon=True)
        self.logger.start()
        threading.Thread(target=self.report, daemon=True).start()

    def copy_log(self) -> None:
        for line in self.process.stderr:
            self.log += line
            os.write(sys.stderr.fileno(), line.encode())

    def report(self) -> None:
        for line in self.process.stdout:
            event, *details = line.split()
            if event == "started":
                self.uid, *tokens = details
                say(f"{self.name}/tokens", ",".join(tokens))
                say(self.name, "works" if self.is_job else "held")
            else:
                say(f"{self.name}/work", event)
        status = self.process.wait()
        self.logger.join()
        if self.log:
            say(f"{self.name}/error", quote(self.log))
        if self.gave_up:
            say(self.name, "gave-up")
        elif status == 0:
            say(self.name, "did" if self.is_job else "unlocked")
        else:
            say(self.name, WORDS.get(status, f"status-{status}"))

    def do(self, verb: str) -> None:
        if verb == "give-up":
            self.gave_up = True
            self.process.terminate()
        elif verb in ("unlock", "finish"):
            with contextlib.suppress(BrokenPipeError):  # it has exited
                os.write(self.process.stdin.fileno(), b"\n")
        else:
            say(self.name, "unsupported")


def kill_all(*_: object) -> None:
    for run in runs.values():
        run.process.kill()
    os._exit(0)


def main() -> None:
    signal.signal(signal.SIGTERM, kill_all)
    for line in sys.stdin:
        name, verb, *arguments = line.split()
        if verb == "connect":
            os.environ["HOLDFAST_SERVER"] = arguments[0]
            client_flags[:] = [f"--patience={arguments[1]}ms"]
        elif "hangs=yes" in arguments:
            say(name, "unsupported")  # a hung command is killed instead
        elif verb in ("hold", "once", "lead"):
            runs[name] = Run(name, verb, *arguments)
        else:
            runs[name].do(verb)


runs: dict[str, Run] = {}  # by owner name
client_flags: list[str] = []  # from the last `connect`
main()
