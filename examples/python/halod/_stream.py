"""One connection of a subscription, and when it counts as lost."""

import math
import time
from collections.abc import Callable
from contextlib import suppress

from ._errors import BROKEN, HalodError
from ._nodes import SUSPECT_S, Nodes
from ._runtime import Answer, Runtime, wait_unless_stopped
from ._wire import Event, EventParser

# A proxy may drop heartbeats, so silence alone replaces a stream only this often.
_REPLACE_EVERY_S = 60


class Liveness:
    """What a subscription knows about the health of its nodes, across connections."""

    def __init__(self, nodes: Nodes, is_stopped: Callable[[], bool]) -> None:
        self._nodes, self._is_stopped = nodes, is_stopped
        self._failed_nodes: str | None = None
        self._keeps_until = 0.0

    async def check(self, url: str, is_open: bool) -> None:
        """Raises if the node may have failed."""
        if len(self._nodes.urls) > 1:
            try:
                await self._nodes.greet(url, self._is_stopped)
            except (HalodError, ValueError) as answer:
                # a proxy may not know the greeting
                if getattr(answer, "retry", False):
                    raise
        elif is_open:
            # behind a load balancer any node may answer, so the stream is given up whenever some node has failed
            known, self._failed_nodes = self._failed_nodes, None
            with suppress(HalodError, *BROKEN):
                self._failed_nodes = (await self._nodes.greet(url, self._is_stopped)).get("failed")
            if self._failed_nodes not in (None, known):
                raise ConnectionError("the stream is silent, and a node has failed")

    def on_silence(self) -> None:
        """The node answers, but a firewall may have forgotten the stream's connection."""
        if time.monotonic() >= self._keeps_until:
            self._keeps_until = time.monotonic() + _REPLACE_EVERY_S
            raise ConnectionError("the stream is silent")


class Stream:
    """A thread or task watches the connection and closes it, so that `close` works in a cancelled task too."""

    def __init__(
        self, runtime: Runtime, url: str, answer: Answer, liveness: Liveness, is_stopped: Callable[[], bool] | None
    ) -> None:
        self._answer, self._parser = answer, EventParser()
        self._is_closing, self.is_closed = runtime.flag(), runtime.flag()
        # infinite while the app is busy with a message
        self._waiting_since = math.inf
        self._loss: Exception | None = None
        runtime.spawn(self._watch(url, liveness, is_stopped))

    async def next(self) -> Event:
        while not (event := self._parser.next()):
            self._waiting_since = time.monotonic()
            try:
                chunk = await self._answer.read()
            except BROKEN as error:
                raise self._loss or error from None
            if not chunk:
                raise self._loss or ConnectionError("the stream has ended")
            self._waiting_since = math.inf
            self._parser.feed(chunk)
        return event

    def close(self) -> None:
        self._is_closing.set()

    async def _watch(self, url: str, liveness: Liveness, is_stopped: Callable[[], bool] | None) -> None:
        try:
            delay: float = SUSPECT_S
            while not await wait_unless_stopped(self._is_closing, delay, is_stopped):
                since = self._waiting_since
                delay = min(SUSPECT_S, since + SUSPECT_S - time.monotonic())
                if delay <= 0:
                    delay = SUSPECT_S
                    await liveness.check(url, is_open=True)
                    # if only this process was stalled, it has read a heartbeat by now
                    if self._waiting_since == since:
                        liveness.on_silence()
        except Exception as error:
            self._loss = error
            await self._answer.interrupt()
            await self._is_closing.until_set()
        finally:
            await self._answer.close()
            self.is_closed.set()
