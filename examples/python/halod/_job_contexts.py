"""The context variables of jobs that run side by side."""

import contextvars
import dataclasses
import decimal
import enum
import sys
import uuid
from collections.abc import Callable
from contextlib import nullcontext
from datetime import date, timedelta
from decimal import Decimal
from pathlib import PurePath
from typing import Any, cast

_IMMUTABLE = (type(None), str, bytes, int, float, Decimal, date, timedelta, enum.Enum, uuid.UUID, PurePath)


class JobContexts:
    """A copy of the caller's context would share its objects, such as a database session, so jobs inherit only values.

    Jobs that run one at a time keep the caller's context, as the body of a loop does.
    """

    def __init__(self, is_parallel: bool) -> None:
        self._is_parallel = is_parallel
        self._values = [item for item in contextvars.copy_context().items() if _is_immutable(item[1])]
        self._decimals = decimal.getcontext()
        flask: Any = sys.modules.get("flask")
        is_in_flask = hasattr(flask, "has_app_context") and flask.has_app_context()
        self._app_context = flask.current_app.app_context if is_in_flask else nullcontext

    def create(self) -> Callable[[Callable[[], object]], object]:
        """Returns a function that runs calls in the context of one job."""
        if not self._is_parallel:
            return lambda call: call()
        context = contextvars.Context()
        for variable, value in self._values:
            context.run(variable.set, value)
        context.run(decimal.setcontext, self._decimals.copy())
        return lambda call: context.run(self._in_app, call)

    def _in_app(self, call: Callable[[], object]) -> None:
        with self._app_context():
            call()


def _is_immutable(value: object) -> bool:
    if isinstance(value, (tuple, frozenset)):
        return all(map(_is_immutable, value))
    if dataclasses.is_dataclass(type(value)) and cast(Any, value).__dataclass_params__.frozen:
        return all(_is_immutable(getattr(value, field.name, None)) for field in dataclasses.fields(cast(Any, value)))
    return isinstance(value, _IMMUTABLE)
