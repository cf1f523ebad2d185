"""Keys that depend on the arguments of a decorated function."""

import functools
import warnings
from unittest.mock import call

from .harness import TestCase


def report(day, verbose=False):
    pass


def page(number=1):
    pass


def mail(user, *args, **kwargs):
    pass


def send(subject, user, *args, kind="daily"):
    pass


def schedule(function, self):
    pass


def method(self, number=1):
    pass


@functools.wraps(report)
def report_of_monday():
    """A wrapper that supplies an argument itself."""


# A decorated function, its key function, a call, and the key of that call.
BY_NAME = [
    (report, lambda day: f"{day}", call(3, True), "3"),
    (report, lambda verbose, day: f"{day}/{verbose}", call(3), "3/False"),
    (report, lambda day, kind="x": f"{kind}/{day}", call(3, True), "x/3"),
    (report, lambda: "fixed", call(3), "fixed"),
    (report, lambda *, name="bound": name, call(3), "bound"),
    (page, lambda number: f"{number}", call(), "1"),
    (send, lambda user: user, call("hello", "ann"), "ann"),
    (mail, lambda user, n=1: f"{user}/{n}", call("ann", n=2), "ann/2"),
    (schedule, lambda function: function, call(function="f", self=1), "f"),
    (method, lambda self=None: self, call("object"), "object"),
    (lambda: None, lambda name="bound": name, call(), "bound"),
]

AS_GIVEN = [
    (report, lambda d: f"{d}", call(3), "3"),
    (report, lambda d, kind="x": f"{kind}/{d}", call(3), "x/3"),
    (report, lambda *args: f"{args}", call(3), "(3,)"),
    (report, lambda *_, **kw: f"{kw.get('day')}", call(day=3), "3"),
    (report, "{}".format, call(3), "3"),
    (mail, lambda *args, **kwargs: f"{args}{kwargs}", call(2), "(2,){}"),
    (report_of_monday, lambda: "monday", call(), "monday"),
    (method, lambda o, n=1: f"{o}/{n}", call("object", 2), "object/2"),
]

# The arguments as given do not fit, or contradict the parameter names.
REARRANGED = [
    (report, lambda d: f"{d}", call(day=3), "3"),
    (report, lambda d, v: f"{d}/{v}", call(3), "3/False"),
    (report, lambda *args, **_: f"{args[0]}", call(day=3), "3"),
    (page, lambda number, **_: f"{number}", call(), "1"),
    (page, lambda number=9, **_: f"{number}", call(), "1"),
    (mail, lambda *args: f"{args}", call(user=2), "(2,)"),
    (send, lambda user, *args: user, call("hello", "ann"), "ann"),
    (send, lambda *_, **kw: kw["kind"], call("hello", "ann"), "daily"),
]

# All parameters of the key function have defaults, and no name matches.
AMBIGUOUS = [
    (page, lambda n=1: f"{n}", call(2), "2"),
    (page, lambda n=1: f"{n}", call(number=2), "2"),
    (report, lambda name="bound": name, call(3, True), "bound"),
    (method, lambda day="today": day, call("object"), "today"),
    (method, lambda day="today": day, call("object", 2), "today"),
    (method, lambda day="today", **_: day, call("object"), "today"),
    (method, lambda o="x", n=1: f"{o}/{n}", call("object", 2), "x/2"),
    (lambda cls: None, lambda day="today": day, call("class"), "today"),
]


class KeyFunctionTest(TestCase):
    def assert_keys(self, cases, warning_count=0):
        """Checks the key of each case, and returns the warnings."""
        warned = self.enterContext(warnings.catch_warnings(record=True))
        warnings.simplefilter("always", RuntimeWarning)
        decorators = {
            "hold": self.locks.hold,
            "once": functools.partial(self.locks.once, done=60),
        }
        for number, (function, key, arguments, expected) in enumerate(cases):
            for name, decorator in decorators.items():
                with self.subTest(name, number=number, key=expected):
                    job = decorator(key)(self.listing_keys(function))
                    held = job(*arguments.args, **arguments.kwargs)
                    self.locks.force(f"{expected}/done")
                    self.assertEqual(held, [expected])
        self.assertEqual(len(warned), warning_count, list(map(str, warned)))
        return warned

    def listing_keys(self, function):
        """Returns a function with the same signature that returns the keys of
        all locks except the records of finished jobs."""

        @functools.wraps(function)
        def job(*args, **kwargs):
            keys = [lock.key for lock in self.locks.list()]
            return [key for key in keys if not key.endswith("/done")]

        return job

    def test_parameters_are_matched_by_name(self):
        self.assert_keys(BY_NAME)

    def test_other_key_functions_receive_the_arguments_as_given(self):
        self.assert_keys(AS_GIVEN)

    def test_arguments_that_do_not_fit_are_rearranged(self):
        self.assert_keys(REARRANGED)

    def test_ambiguous_key_function_warns_once(self):
        for warning in self.assert_keys(AMBIGUOUS, len(AMBIGUOUS)):
            self.assertEqual(warning.filename, __file__)
            self.assertRegex(
                str(warning.message), r"`lambda \*, \w+=.*`lambda NAME:`"
            )

    def test_key_function_that_fits_no_call_is_an_error(self):
        job = self.locks.once(lambda d: f"{d}", done=60)(report)
        with self.assertRaises(TypeError):
            job(3, True)
