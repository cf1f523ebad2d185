"""A lock server that is away for longer than a hold lasts, and work that goes
on in the meantime."""

import asyncio
import socket
import threading
import unittest
from unittest import mock

from holdfast_lock import Client, Locked, Lost

from .harness import Server, eventually


class RestartTest(unittest.TestCase):
    def setUp(self):
        self.server = Server("--data-dir", "data")
        self.addCleanup(self.server.remove)
        self.locks = Client(self.server.url, patience=60)
        self.other = Client(self.server.url, patience=60)

    def restart_late(self, held):
        """Restarts the server after the hold has run out for this program,
        without letting the program know."""
        self.server.kill()
        eventually(lambda: not held._lease.left())
        self.server.start()

    def test_work_that_was_not_told_of_the_loss_ends_well(self):
        with self.locks.hold("job", exp=2.5) as held:
            self.restart_late(held)
            eventually(held._lease.left)
            with self.assertRaises(Locked):
                self.other.lock("job")
        self.assertFalse(self.other.check("job"))

    def test_work_hears_of_the_loss_while_a_name_is_looked_up(self):
        """A machine without a network may wait long for its name service."""
        told, asked, look_up = threading.Event(), [], socket.getaddrinfo

        def resolve(*arguments):
            if threading.current_thread() is not threading.main_thread():
                asked.append(arguments)
                told.wait(60)
            return look_up(*arguments)

        with mock.patch("socket.getaddrinfo", resolve):
            with self.assertRaises(Lost):
                with self.locks.hold("job", exp=2.5) as held:
                    self.locks.close()  # or the keeper needs no new connection
                    heard = held.lost.wait(30)
                    told.set()
        self.assertTrue(heard)
        self.assertTrue(asked)

    def test_end_of_the_work_waits_for_the_server(self):
        with self.locks.hold("job", exp=2.5) as held:
            self.server.kill()
            eventually(lambda: not held._lease.left())
            restart = threading.Timer(1, self.server.start)
            restart.start()
            self.addCleanup(restart.join)
        self.assertFalse(self.other.check("job"))

    def test_job_that_was_not_told_of_the_loss_is_done(self):
        with self.locks.once("job", done=60, exp=2.5) as held:
            self.restart_late(held)
        self.assertTrue(self.other.check("job/done"))

    def test_nobody_begins_before_work_that_was_told_has_ended(self):
        tellings = {
            "event": lambda held: held.lost.wait(30),
            "check": lambda held: self.assertRaises(Lost, held.check),
            "left": lambda held: eventually(lambda: not held.left()),
        }
        for name, tell in tellings.items():
            with self.subTest(name):
                with self.assertRaises(Lost) as lost:
                    with self.locks.once(name, done=60, exp=2.5) as held:
                        held.lost.is_set()
                        self.server.kill()
                        eventually(lambda: not held._lease.left())
                        tell(held)
                        self.server.start()
                        extended = held._lease.extended
                        eventually(lambda: held._lease.extended > extended)
                        with self.assertRaises(Locked):
                            self.other.lock(name)
                self.assertTrue(lost.exception.work_began)
                self.assertFalse(self.other.check(name, f"{name}/done"))

    def test_cancelled_work_is_not_done(self):
        async def work():
            async with self.locks.once("job", done=60, exp=2.5):
                self.server.kill()
                try:
                    await asyncio.Event().wait()
                finally:
                    self.server.start()

        with self.assertRaises(Lost):
            asyncio.run(work())
        eventually(lambda: not self.other.check("job"))
        self.assertFalse(self.other.check("job/done"))


if __name__ == "__main__":
    unittest.main()
