"""Passes the arguments of a decorated function to its key function.

Other processes compute the same keys, possibly with another version of this
client. Any change to these rules must preserve the keys that they produce
correctly today.
"""

import functools
import inspect
import warnings
from collections import OrderedDict
from collections.abc import Callable
from inspect import BoundArguments, Parameter, Signature
from typing import Any, NamedTuple

from ._signatures import signature_of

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
    """Calls the key function `key` with the arguments that the decorated
    `function` was given."""
    *preferred, last = _candidates(key, function, given)
    for args, kwargs in preferred:
        try:
            return key(*args, **kwargs)
        except LookupError:
            # The key function may read args[0] although the caller passed that
            # argument by name, or kwargs["day"] although the caller passed it
            # by position or omitted it. Try the next form.
            continue
    return key(*last.args, **last.kwargs)


def _candidates(
    key: KeyFunction, function: Callable[..., Any], given: Arguments
) -> list[Arguments]:
    """Returns the possible argument lists for the key function `key`, best
    first. There is at least one.

    Normally, each parameter of `key` receives the argument of `function` that
    has the same name. This rule is not enough in three cases:

    - `key` has *args or **kwargs.
    - `key` has a required parameter that `function` lacks.
    - `key` shares no parameter name with `function`.

    In these cases, the first choice is to pass the arguments to `key` exactly
    as the caller passed them. If they do not fit, `key` receives them in the
    order of the parameters of `function`. The `self` or `cls` of a method
    never replaces a default value of `key`.
    """
    try:
        signature = signature_of(key)
        call = signature_of(function).bind(*given.args, **given.kwargs)
    except (TypeError, ValueError):
        # The signatures are missing or misleading, so pass the arguments
        # unchanged. For example, built-ins such as str.format have no
        # signature. A wrapper made with functools.wraps shows the signature of
        # the wrapped function, but may itself accept different arguments.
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

    candidates = [
        _without_receiver(candidate, signature, call)
        for candidate in (given, with_defaults, in_order)
    ]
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
        # `names` lists the parameter names that both functions have. Prefer a
        # candidate that gives each of those parameters the same value that the
        # decorated function receives.
        if all(bound.arguments[name] is values[name] for name in names):
            consistent.append(candidate)
    named = [p for p in parameters if p.kind in _POSITIONAL]
    if values and not names and named and _has_default(named[0]):
        _warn_of_ambiguity(key, named[0].name)
        return fitting or [by_name or given]
    return consistent or fitting or [given]


def _has_default(parameter: Parameter) -> bool:
    return parameter.default is not parameter.empty


def _without_receiver(
    arguments: Arguments, key: Signature, call: BoundArguments
) -> Arguments:
    """Returns `arguments` for a key function with the signature `key`. If
    `call` is a method call, and its `self` or `cls` would replace a default
    value, that parameter is matched by name or keeps its default instead."""
    is_method = next(iter(call.arguments), None) in ("self", "cls")
    first = next(iter(key.parameters.values()), None)
    if not (is_method and arguments.args and first and _has_default(first)):
        return arguments
    value = call.arguments.get(first.name, first.default)
    return Arguments((value, *arguments.args[1:]), arguments.kwargs)


def _warn_of_ambiguity(key: KeyFunction, name: str) -> None:
    """Warns that the parameter `name` of `key` has two readings: in `lambda
    n=1:` it expects an argument, but in `lambda tenant=tenant:` it binds a
    variable."""
    code = getattr(inspect.unwrap(key), "__code__", None)
    _warn_once(
        f"the key function's parameter {name!r} has a default value and "
        "matches no parameter of the decorated function, so the key may be "
        f"wrong. To keep the default, write `lambda *, {name}=...:`. To "
        "receive an argument, write `lambda NAME:` with the name that the "
        "decorated function uses",
        code.co_filename if code else "<key function>",
        code.co_firstlineno if code else 0,
    )


@functools.cache
def _warn_once(message: str, filename: str, line: int) -> None:
    warnings.warn_explicit(message, RuntimeWarning, filename, line)


def _match_by_name(
    signature: Signature, values: dict[str, Any]
) -> Arguments | None:
    """Picks the entry of `values` for each parameter in `signature`. Returns
    None if a required parameter has no entry."""
    named: OrderedDict[str, Any] = OrderedDict()
    for name, parameter in signature.parameters.items():
        if name in values:
            named[name] = values[name]
        elif not _has_default(parameter):
            return None
    bound = BoundArguments(signature, named)
    return Arguments(bound.args, bound.kwargs)
