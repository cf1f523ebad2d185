"""What monitoring sees of the standbys of a leader election."""

import asyncio
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection

from holdfast_lock import AsyncClient, Client
from holdfast_lock._request import new_uid

from .harness import TestCase, eventually


class Elected(Exception):
    pass


def resign(held):
    raise Elected


class StandbyTest(TestCase):
    def oldest_waiter(self):
        with closing(HTTPConnection("127.0.0.1", self.server.port)) as http:
            http.request("GET", "/metrics")
            text = http.getresponse().read().decode()
        pattern = r"^holdfast_oldest_waiter_seconds (\S+)$"
        return float(re.search(pattern, text, re.MULTILINE)[1])

    def test_standbys_do_not_count_as_stuck_requests(self):
        def lead_in_task(key, work):
            asyncio.run(AsyncClient(self.server.url).lead(key, work))

        def waiters():
            return self.locks.get("scheduler").waiters

        pool = self.enterContext(ThreadPoolExecutor(3))
        with self.locks.hold("scheduler", exp=600):
            standbys = [
                pool.submit(lead, "scheduler", resign)
                for lead in (self.locks.lead, lead_in_task)
            ]
            eventually(lambda: len([w for w in waiters() if w.waited]) == 2)
            self.assertEqual(self.oldest_waiter(), 0)
            request = pool.submit(self.locks.lock, "scheduler", wait=60)
            eventually(lambda: self.oldest_waiter() > 0)
        self.locks.unlock(request.result(60))
        for standby in standbys:
            self.assertIsInstance(standby.exception(60), Elected)

    def test_candidate_may_have_the_longest_uid_prefix(self):
        for room in 0, 5, 6:
            size = 256 - room - len(new_uid("é").encode())
            locks = Client(self.server.url, uid_prefix="é" + "x" * size)
            self.assertRaises(Elected, locks.lead, "scheduler", resign)
