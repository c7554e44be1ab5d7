"""The runtime of `AsyncHalod`: tasks of asyncio."""

import asyncio
import inspect
import math
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from typing import Any

from ._pool import HAS_HTTPX, IDLE_MAX, Pool, httpx_request, urllib_errors
from ._runtime import Answer, Flag, Request, T

if HAS_HTTPX:
    import httpx


# An event loop holds its tasks only weakly.
_tasks: set[asyncio.Future[Any]] = set()


class LoopRuntime:
    """Belongs to the event loop in which it is created."""

    def __init__(self) -> None:
        self._pool = Pool(httpx.AsyncHTTPTransport)
        self._idle_max = IDLE_MAX

    async def send(self, request: Request) -> Answer:
        with urllib_errors():
            route, transport = self._pool.take(request.url)
            try:
                response = await transport.handle_async_request(httpx_request(request))
            except asyncio.CancelledError:
                # it keeps a connection open on which it has sent nothing yet
                self.spawn(transport.aclose())
                raise

        async def release() -> None:
            self._pool.give_back(route, transport)
            await self._evict()

        return _LoopAnswer(response, release)

    async def result_of(self, returned: Any) -> Any:
        return await returned if inspect.isawaitable(returned) else returned

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def spawn(self, work: Coroutine[Any, Any, T]) -> asyncio.Future[T]:
        task = asyncio.create_task(work)
        _tasks.add(task)
        task.add_done_callback(_tasks.discard)
        return task

    def flag(self) -> Flag:
        return _TaskFlag()

    async def close(self) -> None:
        self._idle_max = 0
        await self._evict()

    async def _evict(self) -> None:
        for transport in self._pool.evict(self._idle_max):
            await transport.aclose()


class _TaskFlag:
    """Like `asyncio.Event`, but its wait has a timeout."""

    def __init__(self) -> None:
        self._future: asyncio.Future[None] = asyncio.Future()

    def set(self) -> None:
        if not self.is_set():
            self._future.set_result(None)

    def clear(self) -> None:
        if self.is_set():
            self._future = asyncio.Future()

    def is_set(self) -> bool:
        return self._future.done()

    async def until_set(self, timeout: float = math.inf) -> bool:
        await asyncio.wait([self._future], timeout=None if timeout == math.inf else timeout)
        return self.is_set()


class _LoopAnswer:
    def __init__(self, response: httpx.Response, release: Callable[[], Awaitable[None]]) -> None:
        self.status, self.location = response.status_code, response.headers.get("location")
        self._response, self._chunks, self._release = response, response.aiter_raw(), release

    async def read(self) -> bytes:
        with urllib_errors(), suppress(StopAsyncIteration, httpx.StreamClosed):
            return await self._chunks.__anext__()
        return b""

    async def interrupt(self) -> None:
        await self._response.aclose()

    async def close(self) -> None:
        await self._response.aclose()
        await self._release()
