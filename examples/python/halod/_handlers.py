"""How a worker calls the app's functions."""

import asyncio
import inspect
import os
import sys
import traceback
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress

from ._blocking import in_thread
from ._errors import HalodError
from ._types import Message, WorkContext


def with_context(handler: Callable[..., object]) -> Callable[[Message, WorkContext], object]:
    with suppress(ValueError, KeyError):
        parameter = inspect.signature(handler, follow_wrapped=False).parameters["context"]
        if parameter.kind == parameter.KEYWORD_ONLY and parameter.default is parameter.empty:
            return lambda message, context: handler(message, context=context)
    return handler if _takes_context(handler) else lambda message, _: handler(message)


def _takes_context(handler: Callable[..., object]) -> bool:
    """Only a handler that needs a second argument gets one, because an optional one may mean something else."""
    try:
        parameters = inspect.signature(handler, follow_wrapped=False).parameters.values()
    except ValueError:
        return False
    # a decorator may supply further arguments itself, so the function inside has to ask for the context by its name or type
    if hasattr(handler, "__wrapped__") and any(p.kind == p.VAR_POSITIONAL for p in parameters):
        inner = list(inspect.signature(handler).parameters.values())
        return any((p.name == "context" and p.default is p.empty) or "WorkContext" in str(p.annotation) for p in inner[1:2])
    return sum(p.kind <= p.POSITIONAL_OR_KEYWORD and p.default is p.empty for p in parameters) == 2


@contextmanager
def ending_forks() -> Iterator[None]:
    """Ends a forked child when it leaves the handler, because it would otherwise settle its parent's job and then hang."""
    pid, status = os.getpid(), 1
    try:
        yield
        status = 0
    except BaseException as error:
        if isinstance(error, SystemExit) and (error.code is None or isinstance(error.code, int)):
            status = error.code or 0
        elif os.getpid() != pid:
            traceback.print_exc()
        raise
    finally:
        if os.getpid() != pid:
            for stream in (sys.stdout, sys.stderr):
                with suppress(Exception):
                    stream.flush()
            os._exit(status)


async def outcome_of(work: Awaitable[object]) -> BaseException | None:
    """Returns what the work raises, because SystemExit would otherwise end the event loop."""
    try:
        await work
    except asyncio.CancelledError:
        return HalodError("aborted", "the handler was cancelled")
    except BaseException as error:
        return error
    return None


def start_loop(until: Future[None]) -> asyncio.AbstractEventLoop:
    started: Future[asyncio.AbstractEventLoop] = Future()

    async def serve() -> None:
        started.set_result(asyncio.get_running_loop())
        await asyncio.wrap_future(until)

    in_thread(asyncio.run, serve())
    return started.result()
