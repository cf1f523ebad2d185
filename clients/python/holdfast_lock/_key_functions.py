"""Passes the arguments of a decorated function to its key function.

Other processes compute the same keys, possibly with another version of this
client. Any change to these rules must preserve the keys that they produce
correctly today.
"""

import inspect
from collections import OrderedDict
from collections.abc import Callable
from inspect import BoundArguments, Parameter, Signature
from typing import Any, NamedTuple

KeyFunction = Callable[..., Any]

_VARIADIC = Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD
_POSITIONAL = Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD


class Arguments(NamedTuple):
    """The arguments of one call."""

    args: tuple[Any, ...]
    kwargs: dict[str, Any]


def call_key_function(
    key: KeyFunction, function: Callable[..., Any], given: Arguments
) -> Any:
    """Calls `key` for a call of `function` with the arguments `given`."""
    *preferred, last = _candidates(key, function, given)
    for args, kwargs in preferred:
        try:
            return key(*args, **kwargs)
        except LookupError:
            # It may read args[0] or kwargs["day"], which the caller has passed
            # in the other way or has left at its default.
            continue
    return key(*last.args, **last.kwargs)


def _candidates(
    key: KeyFunction, function: Callable[..., Any], given: Arguments
) -> list[Arguments]:
    """Returns the ways to call `key`, best first. There is at least one.

    Parameters are matched by name, unless `key` has *args or **kwargs, a
    required parameter that `function` lacks, or no matching parameter. Then it
    receives the arguments as given or, if those do not fit, in the order of
    the parameters of `function`."""
    try:
        signature = inspect.signature(key)
        call = inspect.signature(function).bind(*given.args, **given.kwargs)
    except (TypeError, ValueError):
        # Built-ins such as str.format have no signature, and a wrapper may
        # take other arguments than the function whose signature it shows.
        return [given]
    in_order = Arguments(call.args, call.kwargs)
    call.apply_defaults()
    with_defaults = Arguments(call.args, call.kwargs)
    values = {**call.kwargs, **call.arguments}

    parameters = signature.parameters.values()
    names = [
        p.name for p in parameters
        if p.name in values and p.kind not in _VARIADIC
    ]
    takes_positional = any(p.kind in _POSITIONAL for p in parameters)
    is_variadic = any(p.kind in _VARIADIC for p in parameters)
    by_name = _match_by_name(signature, values)
    if by_name and not is_variadic and (names or not takes_positional):
        return [by_name]

    candidates = [given, with_defaults, in_order]
    if by_name and names:
        candidates.insert(1, by_name)
    fitting, consistent = [], []
    for candidate in candidates:
        try:
            bound = signature.bind(*candidate.args, **candidate.kwargs)
        except TypeError:
            continue
        bound.apply_defaults()
        fitting.append(candidate)
        # A name that both functions use should mean the same value in both.
        if all(bound.arguments[name] is values[name] for name in names):
            consistent.append(candidate)
    return consistent or fitting or [given]


def _match_by_name(
    signature: Signature, values: dict[str, Any]
) -> Arguments | None:
    """Returns the values that a signature names, or None if a parameter
    without a default has no value."""
    named: OrderedDict[str, Any] = OrderedDict()
    for name, parameter in signature.parameters.items():
        if name in values:
            named[name] = values[name]
        elif parameter.default is parameter.empty:
            return None
    bound = BoundArguments(signature, named)
    return Arguments(bound.args, bound.kwargs)
