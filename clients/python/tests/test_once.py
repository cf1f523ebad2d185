"""Jobs that are done once."""

import asyncio
import functools
import json
import os
import pickle
import subprocess
import sys
import threading
import unittest
import urllib.request
from contextlib import ExitStack, suppress
from unittest import mock

from holdfast_lock import (
    AsyncClient,
    Client,
    Deadlock,
    Done,
    Key,
    Locked,
    Lost,
    _loops,
    _sockets,
)

from .harness import (
    BINARY, SOURCE, Proxy, Server, TestCase, eventually, eventually_async,
    killed_while,
)


class OnceCase(TestCase):
    def setUp(self):
        self.key = self.id().rpartition(".")[2]
        self.runs = []

    def once(self, locks=None, **arguments):
        return (locks or self.locks).once(self.key, done=60, **arguments)

    def assert_not_done(self):
        self.assertFalse(self.locks.check(f"{self.key}/done"))


class OnceTest(OnceCase):
    def test_job_that_was_done_is_not_repeated(self):
        with self.once(note="nightly") as held:
            held.check()
        (holder,) = self.locks.get(f"{self.key}/done").holders
        self.assertEqual(holder.note, "nightly")
        self.assertNotEqual(holder.uid, held.uid)
        self.assertLess(50, holder.exp)
        self.assertLessEqual(holder.exp, 60)
        with self.assertRaisesRegex(Done, f'"{self.key}" is already done'):
            with self.once():
                self.fail("it is done twice")
        self.assertFalse(self.locks.check(self.key))

    def outcomes(self):
        """Returns the outcome, failure and note of each run, oldest first."""
        url = f"{self.server.url}/history?key={self.key}"
        with urllib.request.urlopen(url) as response:
            holds = json.load(response)["holds"]
        holds.sort(key=lambda hold: hold["version"])
        return [
            (hold["outcome"], hold.get("failure"), hold.get("note"))
            for hold in holds if "outcome" in hold
        ]

    def test_every_run_has_an_outcome(self):
        with self.assertRaisesRegex(KeyError, "secret"):
            with self.once(note="nightly"):
                raise KeyError("secret")
        with self.assertRaises(Lost):
            with self.once():
                self.locks.force(self.key)
                raise ValueError
        with self.once(note="nightly"):
            self.assertEqual(self.outcomes()[-1], ("running", None, "nightly"))
        with self.assertRaises(Done), self.once():
            pass
        self.assertEqual(self.outcomes(), [
            ("failed", "KeyError", "failed with error KeyError: nightly"),
            ("lost", None, None),
            ("succeeded", None, "nightly"),
            ("skipped", None, "skipped (already done)"),
        ])

    def test_async_run_records_its_failure(self):
        async def run():
            async with AsyncClient(self.server.url) as locks:
                async with self.once(locks, note="é" * 512):
                    raise KeyError

        with self.assertRaises(KeyError):
            asyncio.run(run())
        ((outcome, failure, _),) = self.outcomes()
        self.assertEqual((outcome, failure), ("failed", "KeyError"))

    def test_failure_is_recorded_through_another_server(self):
        proxy = Proxy(self.server.port)
        self.addCleanup(proxy.close)
        locks = Client([proxy.url, self.server.url])
        with self.assertRaises(KeyError), self.once(locks):
            proxy.refuses = True
            proxy.cut()
            raise KeyError
        ((outcome, failure, _),) = self.outcomes()
        self.assertEqual((outcome, failure), ("failed", "KeyError"))

    def test_failure_is_recorded_after_a_short_outage(self):
        proxy = Proxy(self.server.port)
        self.addCleanup(proxy.close)
        locks = Client(proxy.url)

        def fail():
            proxy.refuses = True
            proxy.cut()
            threading.Timer(1.2, setattr, (proxy, "refuses", False)).start()
            raise KeyError

        async def run():
            async with self.once(locks):
                fail()

        with self.assertRaises(KeyError), self.once(locks):
            fail()
        with self.assertRaises(KeyError):
            asyncio.run(run())
        failed = "failed", "KeyError", "failed with error KeyError"
        self.assertEqual(self.outcomes(), [failed, failed])
        self.assertFalse(self.locks.check(self.key))

    def test_async_run_does_not_wait_for_a_connection_to_record(self):
        connect = _loops.Loop._connect
        channels, ended, hanging = [], [], []

        async def hang_once(loop, server):
            if ended and not hanging:
                hanging.append(server)
                await asyncio.Event().wait()
            channels.append(await connect(loop, server))
            return channels[-1]

        async def run():
            async with asyncio.timeout(30), self.once():
                ended.append(True)
                for channel in channels:
                    channel.close(ConnectionError("it was idle"))
                raise KeyError

        with mock.patch.object(_loops.Loop, "_connect", hang_once):
            with self.assertRaises(KeyError):
                asyncio.run(run())
        self.assertEqual(len(hanging), 1)
        self.assert_free(self.key)

    def test_job_is_repeated_when_done_has_passed(self):
        for _ in range(2):
            with self.locks.once(self.key, done=0.2):
                self.runs.append(1)
            eventually(lambda: not self.locks.check(f"{self.key}/done"))
        self.assertEqual(len(self.runs), 2)

    def test_machines_that_start_one_after_the_other_do_it_once(self):
        def work():
            locks = Client(self.server.url)
            with suppress(Done), self.once(locks):
                self.runs.append(1)

        threads = [threading.Thread(target=work) for _ in range(8)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(len(self.runs), 1)

    def test_failed_job_is_done_by_the_next_in_the_queue(self):
        @self.once()
        def job():
            self.runs.append(1)
            eventually(lambda: self.locks.get(self.key).waiters)
            if len(self.runs) < 3:
                raise OSError("the disk is full")
            return "report"

        results = []

        def work():
            try:
                results.append(job())
            except OSError:
                results.append("failed")

        threads = [threading.Thread(target=work) for _ in range(5)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        expected = ["failed", "failed", "report", None, None]
        self.assertCountEqual(results, expected)
        self.assertEqual(len(self.runs), 3)

    def test_job_of_a_killed_process_is_done_by_the_next(self):
        block = f"locks.once({self.key!r}, done=60, exp=1)"
        killed_while(self.server, block, lambda: self.locks.check(self.key))
        with self.once(wait=30):
            self.runs.append(1)
        self.assertEqual(len(self.runs), 1)

    def test_job_in_progress_is_not_a_job_that_is_done(self):
        with self.once(note="first"):
            with self.assertRaisesRegex(Locked, "first"):
                with self.once(wait=0):
                    self.fail("two owners")
            with self.assertRaises(Deadlock):
                with self.once():
                    self.fail("two owners")
        busy = self.locks.lock(self.key, exp=60)  # as by another late caller
        with self.assertRaises(Done):
            with self.once(wait=0):
                self.fail("it is done twice")
        self.locks.unlock(busy)

    def test_job_whose_hold_is_lost_is_not_done(self):
        with self.assertRaises(Lost):
            with self.once(exp=0.5) as held:
                self.locks.force(self.key)
                self.assertTrue(held.lost.wait(30))
        self.assert_not_done()

    def test_hold_that_is_lost_after_the_work_does_no_harm(self):
        with self.once(exp=60):
            self.locks.force(self.key)  # which the next extension would notice
        self.assertTrue(self.locks.check(f"{self.key}/done"))

    def test_leaving_the_program_is_a_failure(self):
        with suppress(SystemExit), self.once():
            raise SystemExit  # as the handler of a signal may do
        self.assert_not_done()

    def test_interrupt_after_the_work_does_not_repeat_it(self):
        with self.assertRaises(KeyboardInterrupt), ExitStack() as stack:
            with self.once():
                interrupt = mock.Mock(side_effect=KeyboardInterrupt)
                stack.enter_context(
                    mock.patch.object(_sockets.Threads, "ask", interrupt)
                )
        with self.assertRaises(Done), self.once(wait=30):
            self.fail("it is done twice")

    def test_success_is_recorded_if_the_event_loop_is_closed(self):
        loop = asyncio.new_event_loop()

        async def never_ask(*_):
            loop.stop()
            await asyncio.Event().wait()

        async def job():
            async with self.once():
                self.enterContext(
                    mock.patch.object(_loops.Loop, "ask", never_ask)
                )
                await loop.shutdown_asyncgens()  # closes the connection
                await asyncio.sleep(0)

        loop.set_exception_handler(lambda *_: None)  # the task stays pending
        task = loop.create_task(job())
        loop.run_forever()
        loop.close()
        with self.assertRaises(Done), self.once(wait=30):
            self.fail("it is done twice")
        self.assertFalse(task.done())

    def test_result_is_returned_although_it_could_not_be_recorded(self):
        server = Server()
        self.addCleanup(server.remove)
        locks = Client(server.url, patience=0.2)

        @self.once(locks, exp=3)
        def job():
            server.kill()
            return "sent"

        with self.assertLogs("holdfast_lock", "WARNING") as logs:
            self.assertEqual(job(), "sent")
        self.assertIn(f'"{self.key}/done" could not be', logs.output[0])

    def test_success_is_recorded_while_the_hold_lasts(self):
        server = Server("--data-dir", "data")
        self.addCleanup(server.remove)
        locks = Client(server.url, patience=0.1)
        with self.assertNoLogs("holdfast_lock"), self.once(locks, exp=20):
            server.kill()
            restart = threading.Timer(1, server.start)
            restart.start()
            self.addCleanup(restart.join)
        self.assertTrue(Client(server.url).check(f"{self.key}/done"))

    def test_done_of_an_inner_job_does_not_end_the_outer_one(self):
        with self.locks.once("inner", done=60):
            pass
        with self.assertRaisesRegex(RuntimeError, "another job") as raised:
            with suppress(Done), self.once():
                with self.locks.once("inner", done=60):
                    self.fail("it is done twice")
        self.assertIsInstance(raised.exception.__cause__, Done)
        with self.assertRaises(RuntimeError):
            with self.once():
                raise ExceptionGroup("tasks", [Done("inner")])
        self.assert_not_done()

    def test_commands_and_programs_exclude_each_other(self):
        def run(key):
            command = ["run", "-k", key, "--done", "1m", "--", "true"]
            return subprocess.run(
                [BINARY, *command],
                env={**os.environ, "HOLDFAST_SERVER": self.server.url},
                capture_output=True,
            ).returncode

        with self.once():
            pass
        self.assertEqual(run(self.key), 77)
        self.assertEqual(run("command"), 0)
        with self.assertRaises(Done):
            with self.locks.once("command", done=60):
                self.fail("it is done twice")

    def test_unused_job_is_pickled(self):
        with pickle.loads(pickle.dumps(self.once())):
            pass
        with self.assertRaises(Done):
            with self.once():
                self.fail("it is done twice")


class DecoratorTest(OnceCase):
    def test_key_depends_on_the_arguments(self):
        @self.locks.once(lambda number, **_: f"invoice/{number}", done=60)
        def send(number, *, copy=False):
            """Sends an invoice."""
            self.runs.append(number)
            return f"invoice {number}"

        self.assertEqual(send.__doc__, "Sends an invoice.")
        results = [send(1), send(2, copy=True), send(1), send(number=2)]
        self.assertEqual(results, ["invoice 1", "invoice 2", None, None])
        self.assertEqual(self.runs, [1, 2])

    def test_key_is_right_below_a_decorator_that_supplies_an_argument(self):
        def with_session(function):
            @functools.wraps(function)
            def wrapper(*args, **kwargs):
                return function("session", *args, **kwargs)

            return wrapper

        @with_session
        @self.locks.once(lambda number: f"letter/{number}", done=60)
        def send(session, number, language="en"):
            self.runs.append((number, self.locks.check(f"letter/{number}")))

        for number in 7, 8, 7:
            send(number, "de")
        self.assertEqual(self.runs, [(7, True), (8, True)])

    def test_block_needs_the_key_itself(self):
        with self.assertRaisesRegex(TypeError, "must be a str for a block"):
            with self.locks.once(lambda: "key", done=60):
                self.fail("it has no key")

    def test_generator_is_refused(self):
        with self.assertRaisesRegex(TypeError, "generator"):
            @self.once()
            def job():
                yield

    def test_awaitable_is_not_a_result(self):
        async def work():
            self.fail("its hold has ended")

        with self.assertRaisesRegex(TypeError, "AsyncClient"):
            self.once()(lambda: work())()
        self.assert_not_done()

    def test_arguments_are_checked_before_the_work(self):
        for words, arguments in (
            ("'done'", {"key": "k"}),
            ("done: must be more than 0", {"key": "k", "done": 0}),
            ("done: .*at most 86400", {"key": "k", "done": 90_000}),
            ("done: .*'1h'", {"key": "k", "done": "1h"}),
            (r"7 \(int\)", {"key": 7, "done": 60}),
            ("a str, not Key", {"key": Key("k", "shared"), "done": 60}),
            ("513 bytes .* at most 512", {"key": "ü" * 254, "done": 60}),
            ("'ttl'.*exp", {"key": "k", "done": 60, "ttl": 1}),
        ):
            for client in self.locks, AsyncClient(self.server.url):
                with self.subTest(words, client=client):
                    with self.assertRaisesRegex(
                        (TypeError, ValueError), words
                    ):
                        client.once(**arguments)
        with self.locks.once("k" * 507, done=60):
            pass

        with self.assertRaisesRegex(TypeError, r"7 \(int\)"):
            self.locks.once(lambda: 7, done=60)(self.fail)()


class AsyncTest(OnceCase, unittest.IsolatedAsyncioTestCase):
    async def test_block_and_coroutine(self):
        async with self.once():
            pass
        with self.assertRaises(Done):
            async with self.once():
                self.fail("it is done twice")

        @self.locks.once(lambda number: f"mail/{number}", done=60)
        async def send(number):
            self.runs.append(number)
            await asyncio.sleep(0.01)
            return number

        results = await asyncio.gather(*map(send, (1, 2, 1, 2)))
        self.assertCountEqual(results, [1, 2, None, None])
        self.assertCountEqual(self.runs, [1, 2])

    async def test_every_function_of_an_async_client_is_awaited(self):
        async def work(result):
            await asyncio.sleep(0)
            return result

        for number, function in enumerate(
            (work, lambda result: work(result), lambda result: result)
        ):
            with self.subTest(number):
                once = AsyncClient(self.server.url).once(
                    f"{self.key}/{number}", done=60
                )
                job = once(function)
                self.assertEqual(await job("result"), "result")
                self.assertIsNone(await job("result"))

    async def test_cancelled_job_is_done_by_the_next(self):
        async def work():
            async with self.once():
                await asyncio.sleep(60)

        task = asyncio.create_task(work())
        while not self.locks.check(self.key):
            await asyncio.sleep(0.01)
        task.cancel()
        with self.assertRaises(asyncio.CancelledError):
            await task
        async with self.once():
            pass

    async def test_cancellation_after_the_work_does_not_repeat_it(self):
        server = await asyncio.to_thread(Server)
        self.addCleanup(server.remove)
        locks = Client(server.url)
        worked = asyncio.Event()

        async def work():
            async with self.once(locks):
                server.pause()
                worked.set()

        task = asyncio.create_task(work())
        await worked.wait()  # it waits for the server then
        task.cancel()
        with self.assertRaises(asyncio.CancelledError):
            await task
        server.resume()
        with self.assertRaises(Done):
            async with self.once(locks):
                self.fail("it is done twice")

    async def test_cancellation_during_the_last_step_does_not_repeat_it(self):
        """The task notices the cancellation only when the block ends. The
        server is unreachable then, so the first request cannot arrive."""
        proxy = Proxy(self.server.port)
        self.addCleanup(proxy.close)

        @self.once(Client(proxy.url))
        async def job():
            proxy.refuses = True
            proxy.cut()
            asyncio.current_task().cancel()

        with self.assertRaises(asyncio.CancelledError):
            await asyncio.create_task(job())
        self.assertTrue(self.locks.check(self.key))
        proxy.refuses = False
        with self.assertRaises(Done):
            async with self.once(wait=30):
                self.fail("it is done twice")
        self.assert_free(self.key)

    async def test_cancelled_job_that_cannot_be_recorded_is_reported(self):
        server = await asyncio.to_thread(Server)
        self.addCleanup(server.remove)

        @self.once(Client(server.url, patience=1), exp=3)
        async def job():
            server.kill()
            asyncio.current_task().cancel()

        with self.assertLogs("holdfast_lock", "WARNING") as logs:
            with self.assertRaises(asyncio.CancelledError):
                await asyncio.create_task(job())
            await eventually_async(lambda: logs.output)
        self.assertIn(f'"{self.key}/done" could not be', logs.output[0])

    def test_success_is_recorded_if_the_program_ends_when_cancelled(self):
        program = """
import asyncio, contextlib, sys
from holdfast_lock import Client
@Client(sys.argv[1]).once(sys.argv[2], done=60)
async def job():
    asyncio.current_task().cancel()
with contextlib.suppress(asyncio.CancelledError):
    asyncio.run(job())
"""
        command = [sys.executable, "-c", program, self.server.url, self.key]
        subprocess.run(command, cwd=SOURCE, check=True, timeout=60)
        self.assert_free(self.key)
        self.assertTrue(self.locks.check(f"{self.key}/done"))

    async def test_done_of_an_inner_job_does_not_end_the_outer_one(self):
        async with self.locks.once("inner async", done=60):
            pass
        with self.assertRaises(RuntimeError):
            async with self.once():
                async with self.locks.once("inner async", done=60):
                    self.fail("it is done twice")
        self.assert_not_done()
