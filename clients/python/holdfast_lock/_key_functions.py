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
    order of the parameters of `function`.
    """
    try:
        signature = inspect.signature(key)
        call = inspect.signature(function).bind(*given.args, **given.kwargs)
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
        # `names` lists the parameter names that both functions have. Prefer a
        # candidate that gives each of those parameters the same value that the
        # decorated function receives.
        if all(bound.arguments[name] is values[name] for name in names):
            consistent.append(candidate)
    return consistent or fitting or [given]


def _match_by_name(
    signature: Signature, values: dict[str, Any]
) -> Arguments | None:
    """Picks the entry of `values` for each parameter in `signature`. Returns
    None if a required parameter has no entry."""
    named: OrderedDict[str, Any] = OrderedDict()
    for name, parameter in signature.parameters.items():
        if name in values:
            named[name] = values[name]
        elif parameter.default is parameter.empty:
            return None
    bound = BoundArguments(signature, named)
    return Arguments(bound.args, bound.kwargs)
