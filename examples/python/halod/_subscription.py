"""A subscription, which connects again until the app ends it or a node refuses it."""

import asyncio
import threading
import time
from collections.abc import Callable

from ._errors import BROKEN, HalodError, gap_error
from ._nodes import HEDGE_S, SUSPECT_S, Nodes
from ._reader import Gap, Reader
from ._retries import Backoff, RetryLog, logger
from ._runtime import Stopped, wait_unless_stopped
from ._stream import Liveness, Stream
from ._types import Message

# A node writes to each stream at least every 25 s.
_SILENCE_MAX_S = 35


class Subscription:
    def __init__(
        self,
        nodes: Nodes,
        reader: Reader,
        on_gap: Callable[[str, str], object] | None,
        stop: threading.Event | asyncio.Event | None,
    ) -> None:
        self._nodes, self._reader, self._on_gap, self._stop = nodes, reader, on_gap, stop
        self._liveness = Liveness(nodes, self._is_stopped)
        self._backoff, self._log = Backoff(len(nodes.urls)), RetryLog("a subscription", len(nodes.urls))
        self._stream: Stream | None = None
        self._url, self._tried_at, self._delay = "", 0.0, 0.0
        self._is_closed = False

    async def start(self) -> None:
        """Returns once every channel has its start, or every address has failed."""
        while not (self._reader.has_started or self._log.is_lasting or self._is_stopped()):
            await self._step()
        if self._log.is_lasting and not self._reader.has_fixed_start():
            logger.warning("could not subscribe yet; messages may be missed until a node answers")

    async def next(self) -> Message | None:
        """Returns None once the subscription is stopped."""
        while not self._is_stopped():
            item = self._reader.next()
            if item is None:
                await self._step()
            elif not isinstance(item, Gap):
                return item
            elif self._on_gap:
                await self._nodes.runtime.result_of(self._on_gap(item.channel, item.reason))
            elif not item.is_harmless:
                raise gap_error(item.channel, item.reason, item.position)
        self.close()
        return None

    def disconnect(self) -> None:
        """The next read connects again, and resumes."""
        stream, self._stream = self._stream, None
        if stream:
            stream.close()

    def close(self) -> None:
        self._is_closed = True
        self.disconnect()

    async def close_and_wait(self) -> None:
        stream = self._stream
        self.close()
        if stream:
            await stream.is_closed.until_set(SUSPECT_S)

    def _is_stopped(self) -> bool:
        return self._is_closed or bool(self._stop and self._stop.is_set())

    async def _step(self) -> None:
        try:
            if self._stream is None:
                await self._connect()
            elif not self._reader.add(await self._stream.next()):
                self.disconnect()
        except Stopped:
            self.close()
        except BROKEN as error:
            self._on_failure(HalodError("unreachable", str(error), retry=True))
        except HalodError as error:
            has_expired = self._stream and error.code == "unauthorized" and callable(self._nodes.key)
            if not (error.retry or has_expired):
                raise
            self._on_failure(error)

    async def _connect(self) -> None:
        nodes = self._nodes
        await wait_unless_stopped(nodes.runtime.flag(), self._delay, self._is_stopped)
        self._url, self._tried_at, self._delay = nodes.urls[0], time.monotonic(), 0
        self._reader.begin_stream()
        await self._liveness.check(self._url, is_open=False)
        query, body = self._reader.request()
        request = await nodes.request("POST" if body else "GET", f"{self._url}/v1/subscribe?{query}", _SILENCE_MAX_S, body)
        answer = await nodes.open(request._replace(is_stream=True), HEDGE_S, self._is_stopped)
        self._stream = Stream(nodes.runtime, self._url, answer, self._liveness, self._stop.is_set if self._stop else None)

    def _on_failure(self, error: HalodError) -> None:
        self.disconnect()
        if self._is_stopped():
            return
        self._nodes.move_on(self._url)
        if time.monotonic() - self._tried_at > SUSPECT_S:
            self._backoff = Backoff(len(self._nodes.urls))
            if self._reader.has_started:
                self._log.reset()
        self._log.add(self._url, error)
        self._delay = self._backoff.after(error)
