"""What the client's rules need from their surroundings.

The rules are written once, as coroutines that wait only through a `Runtime`. That of `AsyncHalod` suspends them in the
event loop. That of `Halod` blocks instead, so a coroutine runs to its end in one step, without an event loop.
"""

import asyncio
import math
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, NamedTuple, Protocol, TypeVar

T = TypeVar("T")
# The app's `stop` event cannot wake a wait for something else, so it is checked this often.
_STOP_CHECK_S = 0.1


class Request(NamedTuple):
    method: str
    url: str
    headers: dict[str, str]
    body: bytes | None
    timeout: float
    is_stream: bool = False


class Answer(Protocol):
    """A response whose headers have arrived."""

    status: int
    location: str | None

    async def read(self) -> bytes:
        """The next part of the body, which is empty at the end."""

    async def interrupt(self) -> None:
        """Ends the `read` of a stream, in which another thread or task may be waiting."""

    async def close(self) -> None: ...


class Flag(Protocol):
    """An event of threads or of tasks."""

    def set(self) -> None: ...
    def clear(self) -> None: ...
    def is_set(self) -> bool: ...
    async def until_set(self, timeout: float = math.inf) -> bool: ...


class Runtime(Protocol):
    async def send(self, request: Request) -> Answer:
        """Fails with the exceptions of `urlopen`, whichever library it uses."""

    async def result_of(self, returned: Any) -> Any:
        """The result of the app's callback, which may be `async` in an event loop."""

    async def sleep(self, seconds: float) -> None: ...
    def spawn(self, work: Coroutine[Any, Any, T]) -> Future[T] | asyncio.Future[T]: ...
    def flag(self) -> Flag: ...


class Stopped(Exception):
    """The app has ended the subscription during a wait."""


async def wait_unless_stopped(flag: Flag, timeout: float, is_stopped: Callable[[], bool] | None) -> bool:
    """Returns whether the flag was set in time, or raises `Stopped`."""
    if is_stopped is None:
        return await flag.until_set(timeout)
    while not is_stopped():
        if timeout <= 0 or await flag.until_set(min(timeout, _STOP_CHECK_S)):
            return flag.is_set()
        # time in which this process was too busy does not count, or it would add to its load by repeating requests
        timeout -= _STOP_CHECK_S
    raise Stopped
