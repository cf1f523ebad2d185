"""Reads a function's parameters without evaluating its annotations.

Since Python 3.14, `inspect.signature` evaluates annotations, which may name
types that only a type checker imports. No `annotation_format` prevents that:
even `Format.STRING` performs lazy imports, and it raises TypeError for some
valid annotations, such as those with an f-string.
"""

import contextlib
import functools
import inspect
import sys
from collections.abc import Callable
from types import CellType, FunctionType, MethodType
from typing import Any

if sys.version_info >= (3, 14):
    from annotationlib import Format


def signature_of(
    function: Callable[..., Any], *, follow_wrapped: bool = True
) -> inspect.Signature:
    """Like `inspect.signature`, but the result may lack the annotations."""
    if sys.version_info >= (3, 14):
        # If the copy fails, read the original. Callers would mistake the error
        # for a missing signature, and compute another key.
        with contextlib.suppress(Exception):
            function = _without_annotations(function, follow_wrapped)
        # FORWARDREF tolerates undefined names in the annotations that remain.
        # If it fails, the call below raises the original error, so that no
        # caller mistakes an undefined name for a missing signature.
        with contextlib.suppress(TypeError, ValueError):
            return inspect.signature(
                function,
                follow_wrapped=follow_wrapped,
                annotation_format=Format.FORWARDREF,
            )
    return inspect.signature(function, follow_wrapped=follow_wrapped)


def _without_annotations(
    function: Callable[..., Any], follow_wrapped: bool
) -> Callable[..., Any]:
    """Returns a callable with the parameters of `function`, but without its
    annotations. It tries the kinds of callable in the same order as
    `inspect.signature`, and returns others, such as classes, unchanged."""
    if follow_wrapped:
        function = inspect.unwrap(function, stop=_has_own_signature)
    if isinstance(function, MethodType):
        unbound = _without_annotations(function.__func__, follow_wrapped)
        return MethodType(unbound, function.__self__)
    if getattr(function, "__signature__", None) is not None:
        return function
    if isinstance(function, functools.partial):
        inner = _without_annotations(function.func, follow_wrapped)
        return functools.partial(inner, *function.args, **function.keywords)
    if isinstance(function, FunctionType):
        # The copy is never called, so its cells can be empty. FunctionType
        # would reject the cells of a closure that Nuitka has compiled.
        cells = tuple(CellType() for _ in function.__code__.co_freevars)
        copy = FunctionType(function.__code__, {}, closure=cells)
        copy.__defaults__ = function.__defaults__
        copy.__kwdefaults__ = function.__kwdefaults__
        copy.__dict__.update(function.__dict__)
        return copy
    call = inspect.getattr_static(type(function), "__call__", None)
    # `inspect.signature` ignores the `__call__` of a descriptor, and of an
    # object that imitates a function.
    is_routine = inspect.isroutine(function) or hasattr(function, "__code__")
    if isinstance(call, FunctionType) and not is_routine:
        return _without_annotations(MethodType(call, function), follow_wrapped)
    return function


def _has_own_signature(wrapper: Callable[..., Any]) -> bool:
    return isinstance(wrapper, MethodType) or hasattr(wrapper, "__signature__")
