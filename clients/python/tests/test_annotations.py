"""Functions whose annotations cannot or should not be evaluated."""

import asyncio
import functools
import inspect
import itertools
import sys
import tempfile
import types
import unittest
from pathlib import Path
from unittest import mock

from holdfast_lock import AsyncClient
from holdfast_lock._signatures import signature_of

from .harness import TestCase, eventually, eventually_async
from .schedules import OpenRun, count_checks

ANNOTATIONS = [
    "Invoice",
    "billing.Invoice",
    "functools.not_imported.Invoice",
    "Invoice | None",
    "dict[str, list[billing.Invoice | None]]",
    "'Invoice' | None",
    "multiprocessing.Queue[int]",  # generic only for the type checker
    "Annotated[int, f'at most {LIMIT:d}']",
]

# Every kind of callable takes `first` and `second`, and passes them to `body`.
PROGRAM = """
import functools, multiprocessing
from typing import TYPE_CHECKING, Annotated
if TYPE_CHECKING:
    import billing
    from billing import Invoice
LIMIT = 3

def function(first: TYPE, second: TYPE = "default") -> TYPE:
    return body(first, second)

def with_database(db: TYPE, first: TYPE, second: TYPE = "default"):
    return body(first, second)

def decorate(wrapped):
    @functools.wraps(wrapped)
    def wrapper(*args, **kwargs):
        return wrapped(*args, **kwargs)
    return wrapper

class Jobs:
    method = __call__ = with_database
    class_method = classmethod(with_database)
    decorated_method = decorate(with_database)

kinds = {
    "function": function,
    "method": Jobs().method,
    "class method": Jobs.class_method,
    "callable object": Jobs(),
    "partial": functools.partial(with_database, "db"),
    "partial of a method": functools.partial(Jobs().decorated_method),
    "decorated function": decorate(decorate(function)),
    "decorated method": Jobs().decorated_method,
    "decorated bound method": decorate(Jobs().method),
    "cached function": functools.lru_cache(0)(function),
}
"""


def define(annotation, body, prelude=""):
    """Returns the callables of PROGRAM by their kind."""
    names = {"body": body}
    program = PROGRAM.replace(": TYPE", f": {annotation}")
    exec(prelude + program.replace("-> TYPE", f"-> {annotation}"), names)
    return names["kinds"]


class Compiled:
    """Imitates a closure that Nuitka has compiled. It passes for a function,
    but its cells have a type of their own."""

    __slots__ = "function", "__dict__"
    __class__ = types.FunctionType

    def __init__(self, function):
        self.function = function

    def __call__(self, *args, **kwargs):
        return self.function(*args, **kwargs)

    def __getattr__(self, name):
        return getattr(self.function, name)

    @property
    def __closure__(self):
        return tuple(object() for _ in self.function.__closure__)


class Uncopyable(Compiled):
    """A compiled function whose code cannot become part of another one."""

    @property
    def __code__(self):
        code = self.function.__code__
        names = [name for name in dir(code) if name.startswith("co_")]
        names = [name for name in names if name != "co_lnotab"]  # deprecated
        return types.SimpleNamespace(**{n: getattr(code, n) for n in names})


class ScheduleCase(TestCase):
    def start_and_stop(self, work):
        job = self.locks.schedule("report", "0 0 29 2 * UTC", work)
        job.stop()
        self.assertTrue(job.wait(60))


class FailedCheckTest(ScheduleCase):
    def test_work_that_cannot_be_inspected_is_scheduled(self):
        class Proxy:
            @property
            def __signature__(self):
                raise RuntimeError("outside of the application's context")

            def __call__(self, held, time):
                pass

        with self.assertNoLogs("holdfast_lock", "ERROR"):
            self.start_and_stop(Proxy())


@unittest.skipIf(sys.version_info < (3, 14), "this test needs Python 3.14")
class AnnotationsTest(ScheduleCase):
    def held_keys(self, *_):
        keys = [lock.key for lock in self.locks.list()]
        return [key for key in keys if key.startswith("mail/")]

    def assert_keys(self, annotation, prelude=""):
        """Annotates the decorated function, and then the key function. The
        two order their parameters differently, so the key is right only if
        both signatures were read."""
        def send(second, first):
            return self.held_keys()

        def key(second, first):
            return f"mail/{first}/{second}"

        functions = define(annotation, self.held_keys, prelude)
        keys = define(annotation, "mail/{}/{}".format, prelude)
        once = functools.partial(self.locks.once, done=60)
        for kind, decorator in itertools.product(
            functions, (self.locks.hold, once)
        ):
            for job, arguments, expected in (
                (decorator(key)(functions[kind]), [1, 2], "mail/1/2"),
                (decorator(key)(functions[kind]), [1], "mail/1/default"),
                (decorator(keys[kind])(send), [1, 2], "mail/2/1"),
            ):
                with self.subTest(kind, annotation=annotation):
                    held = job(*arguments)
                    self.locks.force(f"{held[0]}/done")
                    self.assertEqual(held, [expected])

    def assert_checked(self, annotation, prelude=""):
        kinds = define(annotation, print, prelude)
        for kind, work in kinds.items():
            with self.subTest(kind, annotation=annotation):
                with self.assertNoLogs("holdfast_lock", "ERROR"):
                    self.start_and_stop(work)
        with self.assertLogs("holdfast_lock", "ERROR") as logs:
            self.start_and_stop(functools.partial(kinds["method"], "extra"))
        self.assertIn("must take two arguments", logs.output[0])

    def test_annotations_do_not_affect_keys(self):
        for annotation in ANNOTATIONS:
            self.assert_keys(annotation)

    def test_annotations_do_not_affect_the_check_of_the_work(self):
        for annotation in ANNOTATIONS:
            self.assert_checked(annotation)

    def test_work_runs_in_a_thread(self):
        run, body = OpenRun(self.locks, "thread"), mock.Mock()
        work = define("Invoice", body)["function"]
        before = count_checks(self.server)
        job = self.locks.schedule(run.job, run.cron, work)
        self.addCleanup(job.wait)
        self.addCleanup(job.stop)
        eventually(lambda: count_checks(self.server) > before, 60)
        run.hand_over()
        eventually(run.is_done, 60)
        body.assert_called_once_with(mock.ANY, run.time)

    def test_work_runs_in_a_task(self):
        run, times = OpenRun(self.locks, "task"), []

        async def work(held: Held, time: datetime):  # noqa: F821
            times.append(time)

        async def main():
            locks = AsyncClient(self.server.url)
            async with asyncio.TaskGroup() as tasks:
                job = locks.schedule(run.job, run.cron, work)
                task = tasks.create_task(job)
                await self.await_waiters(run.running, 1)
                run.hand_over()
                await eventually_async(run.is_done, 60)
                task.cancel()
            await locks.aclose()

        asyncio.run(main())
        self.assertEqual(times, [run.time])

    def test_class_can_be_a_key_function(self):
        class Key:
            def __new__(cls, number: billing.Number | None):  # noqa: F821
                return f"mail/{number}"

        job = self.locks.hold(Key)(lambda user, number: self.held_keys())
        self.assertEqual(job("billing", 7), ["mail/7"])

    def test_unreadable_class_is_an_error_instead_of_another_key(self):
        class Key:
            def __new__(cls, b: list[f"{LIMIT:d}"], a):  # noqa: F821
                return f"mail/{a}/{b}"

        with self.assertRaises(NameError):
            self.locks.hold(Key)(lambda a, b: None)(1, 2)

    def test_descriptor_has_no_signature_as_on_earlier_versions(self):
        class Key:
            def __get__(self, instance, owner):
                return self

            def __call__(self, second, first):
                return f"mail/{first}/{second}"

        job = self.locks.hold(Key())(lambda first, second: self.held_keys())
        self.assertEqual(job(1, 2), ["mail/2/1"])

    def test_compiled_closure_gets_its_arguments_by_name(self):
        prefix = "mail"

        def send(tenant, number):
            return self.held_keys()

        def key(number, tenant):
            return f"{prefix}/{tenant}/{number}"

        for kind in Compiled, Uncopyable:
            for name, job in (
                ("function", self.locks.hold(key)(kind(send))),
                ("key function", self.locks.hold(kind(key))(send)),
            ):
                with self.subTest(name, kind=kind.__name__):
                    self.assertEqual(job("acme", 7), ["mail/acme/7"])

    def test_annotations_of_a_compiled_closure_are_not_evaluated(self):
        @self.locks.hold(lambda number, tenant: f"mail/{tenant}/{number}")
        @Compiled
        def send(tenant: "Tenant" | None, number):  # noqa: F821
            return self.held_keys()

        self.assertEqual(send("acme", 7), ["mail/acme/7"])

    def test_parameters_are_those_that_inspect_reports(self):
        def declared(a, /, *b, c=1, **d):
            pass

        kinds = define("int", print)
        explicit = functools.wraps(kinds["function"])(lambda *_: None)
        explicit.__signature__ = inspect.signature(declared)
        with_keyword = functools.partial(kinds["method"], second=2)
        others = declared, explicit, with_keyword, sorted, Path

        def parameters(signature):
            values = signature.parameters.values()
            return [(p.name, p.kind, p.default) for p in values]

        for function in *kinds.values(), *others:
            with self.subTest(function):
                self.assertEqual(
                    parameters(signature_of(function)),
                    parameters(inspect.signature(function)),
                )
        # Frameworks still need the annotations of the original.
        self.assertIs(kinds["function"].__annotations__["first"], int)

    @unittest.skipIf(sys.version_info < (3, 15), "this test needs Python 3.15")
    def test_lazy_imports_stay_lazy(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        Path(directory, "ledger.py").write_text("class Entry: pass")
        path = [directory, *sys.path]
        self.enterContext(mock.patch.object(sys, "path", path))
        prelude = "lazy import ledger\nlazy from ledger import Entry\n"
        for annotation in "Entry", "list[ledger.Entry] | None":
            self.assert_keys(annotation, prelude)
            self.assert_checked(annotation, prelude)
        self.assertIsNone(sys.modules.get("ledger"))
