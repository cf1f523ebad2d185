"""A scenario driver that starts a `holdfast run` process for each owner;
run.py describes the protocol. It supports only the commands that sweep.py
needs."""

import contextlib
import os
import subprocess
import sys
import threading

# The command under the lock. It works until it can read a line.
SCRIPT = """
trap 'echo interrupted; exit 1' TERM
echo started "$HOLDFAST_UID" $HOLDFAST_TOKEN_1 $HOLDFAST_TOKEN_2
read line
"""

# The reports for the exit statuses of `holdfast run`.
WORDS = {69: "unavailable", 75: "locked", 76: "lost", 77: "done"}

FLAGS = {
    "exp": "--exp={}ms",
    "wait": "--wait={}ms",
    "mode": "--{}",
    "limit": "--limit={}",
    "slots": "--slots={}",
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
        if self.is_job:
            flags.append(f"--done={words[0]}ms")
        command = [env["HOLDFAST_TEST_SERVER"], "run", "-k", key, *flags]
        self.process = subprocess.Popen(
            [*command, "--", "sh", "-c", SCRIPT],
            env=env,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        threading.Thread(target=self.report, daemon=True).start()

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


def main() -> None:
    for line in sys.stdin:
        name, verb, *arguments = line.split()
        if verb in ("hold", "once"):
            runs[name] = Run(name, verb, *arguments)
        else:
            runs[name].do(verb)


runs: dict[str, Run] = {}  # by owner name
main()
