"""The client for asyncio."""

import asyncio
import functools
import inspect
import threading
import time
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any, Literal

from ._arguments import (
    HISTORY_PARAMETERS,
    PUBLISH_FIELDS,
    SUBSCRIBE_PARAMETERS,
    check_separate,
    list_urls,
    one_key,
    warn_of_patterns,
    warn_of_unknown,
)
from ._blocking import BlockingRuntime
from ._calls import ask_app_again, publish_message, read_history
from ._event_loop import LoopRuntime
from ._loop_subscription import LoopSubscription
from ._nodes import Nodes
from ._pool import HAS_HTTPX
from ._publish_batches import PublishBatches
from ._reader import Reader, start_of
from ._runtime import T
from ._types import Message, Published, Refreshed, WorkContext
from ._wire import JsonDefault
from ._worker import Worker, WorkOptions
from ._writer import ChannelWriter

# An app may gather any number of publishes, and each that is under way holds its JSON and retries on its own.
_PUBLISHES_MAX = 512


class _InLoop:
    """What a client has in one event loop."""

    def __init__(self, urls: list[str], key: object, json_default: JsonDefault | None) -> None:
        self.runtime = LoopRuntime()
        self.nodes = Nodes(self.runtime, urls, key, json_default)
        self.batches = PublishBatches(self.nodes)
        self.publishes = asyncio.Semaphore(_PUBLISHES_MAX)
        self.subscriptions: weakref.WeakSet[LoopSubscription] = weakref.WeakSet()


class AsyncHalod:
    """The calls of `Halod`, for asyncio. It may be created outside of an event loop, and its callbacks may be `async`."""

    def __init__(
        self,
        *urls: str | Sequence[str],
        key: str | Callable[[], str | Awaitable[str]] | None = None,
        api_key: str | None = None,
        json_default: JsonDefault | None = None,
    ) -> None:
        """Like that of `Halod`."""
        if not HAS_HTTPX:
            raise ImportError("AsyncHalod needs httpx; run `pip install httpx`")
        self._urls, self._key, self._json_default = list_urls(urls), one_key(key, api_key), json_default
        self._loops: dict[asyncio.AbstractEventLoop, _InLoop] = {}

    async def __aenter__(self: T) -> T:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Ends the subscriptions and closes the connections in this event loop. A later call opens a new one."""
        if here := self._loops.pop(asyncio.get_running_loop(), None):
            await asyncio.gather(here.runtime.close(), *(each.close_and_wait() for each in here.subscriptions))

    async def publish(self, channel: str, data: Any, id: str | None = None, patience: float = 30, **more: Any) -> Published:
        """Like `Halod.publish`. Concurrent calls share requests. Up to 512 are under way at once, and further ones wait."""
        warn_of_unknown("publish", more, PUBLISH_FIELDS)
        here, deadline = self._here(), time.monotonic() + patience
        fields = {"channel": channel, "data": data, "id": id, **more}
        async with here.publishes:
            return await publish_message(here.nodes, fields, deadline - time.monotonic(), here.batches.call)

    async def history(self, channel: str, *, on_gap: Callable[[str, str], object] | None = None, **query: Any) -> list[Message]:
        """Like `Halod.history`."""
        warn_of_unknown("history", query, HISTORY_PARAMETERS)
        return await read_history(self._here().nodes, channel, on_gap, query)

    async def refresh(self, user: str) -> Refreshed:
        """Like `Halod.refresh`."""
        return await ask_app_again(self._here().nodes, "refresh", user)

    async def reauthenticate(self, user: str) -> Refreshed:
        """Like `Halod.reauthenticate`."""
        return await ask_app_again(self._here().nodes, "reauthenticate", user)

    @asynccontextmanager
    async def writable(self, channel: str, *, user: str | None = None) -> AsyncIterator[AsyncWritable]:
        """Like `Halod.writable`. Cancelling the task fails the stream."""
        writer = ChannelWriter(self._here().nodes, channel, user)
        await writer.open()
        try:
            yield AsyncWritable(writer)
        except BaseException as error:
            await writer.close(error)
            raise
        await writer.close(None)

    def subscribe(
        self,
        *channels: str,
        on_gap: Callable[[str, str], object] | None = None,
        after: str | None = None,
        last: int | None = None,
        stop: asyncio.Event | None = None,
        **query: Any,
    ) -> AsyncSubscription:
        """Like `Halod.subscribe`, but the subscription starts with `async with`, or else with `async for`."""
        warn_of_unknown("subscribe", query, SUBSCRIBE_PARAMETERS)
        check_separate("channels", channels)
        warn_of_patterns(channels)

        def create() -> LoopSubscription:
            here = self._here()
            subscription = LoopSubscription(here.nodes, Reader(channels, start_of(after, last), query), on_gap, stop)
            here.subscriptions.add(subscription)
            return subscription

        return AsyncSubscription(create)

    async def consume(
        self,
        name: str,
        handler: Callable[[Message], object] | Callable[[Message, WorkContext], object],
        *,
        concurrency: int | None = None,
        timeout: float | None = None,
        when_full: Literal["drop", "refuse"] | None = None,
        limit: int = 100,
        on_gap: Callable[[str | None, str], object] | None = None,
        on_error: Callable[[Exception, Message | None], object] | None = None,
        stop: asyncio.Event | threading.Event | None = None,
        **settings: Any,
    ) -> None:
        """Like `Halod.consume`, but `async` handlers run in this event loop. Cancelling it has the effect of `stop`."""
        warn_of_patterns(settings.get("channels"))
        loop, runtime = asyncio.get_running_loop(), self._here().runtime

        def key_in_thread() -> object:
            key = self._key() if callable(self._key) else self._key
            return asyncio.run_coroutine_threadsafe(runtime.result_of(key), loop).result() if inspect.isawaitable(key) else key

        nodes = Nodes(BlockingRuntime(), self._urls, key_in_thread)
        options = WorkOptions(concurrency, timeout, when_full, limit, on_gap, on_error, stop)
        await Worker(nodes, name, handler, options, settings, loop).run_until_cancelled()

    def _here(self) -> _InLoop:
        loop = asyncio.get_running_loop()
        if loop not in self._loops:
            for other in list(self._loops):
                if other.is_closed():
                    self._loops.pop(other, None)
            self._loops[loop] = _InLoop(self._urls, self._key, self._json_default)
        return self._loops[loop]


class AsyncSubscription:
    """The messages of `AsyncHalod.subscribe`. A read may be cancelled, as by a timeout, and the next one continues."""

    def __init__(self, create: Callable[[], LoopSubscription]) -> None:
        self._create = create

    @functools.cached_property
    def _subscription(self) -> LoopSubscription:
        subscription = self._create()
        # `async for` closes nothing when it is left
        weakref.finalize(self, _close_soon, asyncio.get_running_loop(), subscription)
        return subscription

    async def __aenter__(self) -> AsyncSubscription:
        try:
            await self._subscription.start()
        except asyncio.CancelledError:
            self._subscription.suspend()
            raise
        except Exception:
            self._subscription.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def __aiter__(self) -> AsyncSubscription:
        return self

    def __anext__(self) -> Coroutine[Any, Any, Message]:
        # the caller may run the coroutine in another task, so it is only known here
        with suppress(RuntimeError):
            return self._read(asyncio.current_task())
        return self._read(None)

    async def aclose(self) -> None:
        """Ends the subscription, also if another task is reading it."""
        await self._subscription.close_and_wait()

    async def _read(self, caller: asyncio.Task[Any] | None) -> Message:
        if message := await self._subscription.read(caller):
            return message
        raise StopAsyncIteration


class AsyncWritable:
    """The stream in an `async with halod.writable(…)` block."""

    def __init__(self, writer: ChannelWriter) -> None:
        self._writer = writer

    async def write(self, chunk: Any) -> None:
        """Like `Writable.write`."""
        await self._writer.write(chunk)


def _close_soon(loop: asyncio.AbstractEventLoop, subscription: LoopSubscription) -> None:
    """The garbage collector may call it in any thread, and after the loop has closed."""
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(subscription.close)
