"""Writes a stream: its chunks, its heartbeats and its end."""

import json
import math
import os
import time
from base64 import b64encode
from collections import deque
from contextlib import suppress
from typing import Any
from urllib.parse import quote

from ._calls import publish_message, try_each_node
from ._errors import HalodError
from ._nodes import Nodes
from ._retries import RetryLog, logger
from ._wire import JsonDefault

_HEARTBEAT_S = 2
_PATIENCE_S = 30
# Text and bytes are joined and cut to this length. What a node still finds too large is sent in halves.
_CHUNK_LENGTH_MAX = 48_000
# With more chunks waiting, `write` waits too, which slows the source down to the rate at which they are stored.
_WAITING_MAX = 64
_REASON_LENGTH_MAX = 10_000
# Such an id makes the nodes limit the channel by bytes, so that a long stream keeps its start.
_CHUNK_ID_PREFIX = "~chunk:"
# Any other error of a heartbeat may be temporary, or come from a node that is too old for heartbeats.
_FINAL_ERRORS = ("ended", "aborted", "forbidden", "unauthorized")


class ChannelWriter:
    """One thread or task sends the heartbeats. Another publishes one message at a time, which keeps them in order."""

    def __init__(self, nodes: Nodes, channel: str, user: str | None) -> None:
        self._nodes, self._channel = nodes, channel
        self._fields = {"channel": channel, **({} if user is None else {"as": user})}
        self._waiting: deque[Any] = deque()
        # the last message, once the app has left its block
        self._end: dict[str, Any] | None = None
        self._failure: Exception | None = None
        self._has_work, self._has_room = nodes.runtime.flag(), nodes.runtime.flag()
        self._is_sent, self._is_done = nodes.runtime.flag(), nodes.runtime.flag()
        self._is_ending = self._has_ended = self._is_watched = False
        self._log = RetryLog("a heartbeat", len(nodes.urls))

    async def open(self) -> None:
        """The first heartbeat comes before the first chunk, so that a user who sees text can stop the stream."""
        await self._beat()
        if self._has_ended:
            # apps ignore `ended`, which they take for a stop
            logger.warning("%r has already ended; use a new channel for each stream and each retry", self._channel)
        if self._failure:
            await self._leave()
            raise self._failure
        self._nodes.runtime.spawn(self._send_all())
        self._nodes.runtime.spawn(self._keep_beating())

    async def write(self, chunk: Any) -> None:
        if self._end:
            raise ValueError("the stream is closed")
        for piece in _pieces_of(chunk, self._nodes.json_default):
            self._waiting.append(piece)
            self._has_work.set()
        while len(self._waiting) > _WAITING_MAX and not self._failure:
            await self._has_room.until_set(_HEARTBEAT_S)
            self._has_room.clear()
        # a source that never waits would keep the tasks or greenlets from running
        await self._nodes.runtime.sleep(0)
        if self._failure:
            raise self._failure

    async def close(self, error: BaseException | None) -> None:
        """Raises only without `error`, which is what the app's block has raised."""
        self._end = _end_of(error)
        self._has_work.set()
        is_interrupted = error is not None and not isinstance(error, Exception)
        await self._is_done.until_set(_HEARTBEAT_S if is_interrupted else math.inf)
        if self._failure and error is None:
            raise self._failure

    async def _send_all(self) -> None:
        try:
            while not self._failure and (not self._end or self._waiting):
                if self._waiting:
                    await self._send(self._take())
                else:
                    await self._has_work.until_set()
                    self._has_work.clear()
            if self._end and not self._failure:
                await self._send_end(self._end, _PATIENCE_S)
        except Exception as error:
            self._fail(await self._explain(error))
        if not (self._has_ended or self._is_ending):
            # if this fails too, the nodes end the channel when they miss the heartbeats
            with suppress(Exception):
                await self._send_end(_end_of(self._failure), 0)
        self._is_sent.set()

    def _take(self) -> Any:
        waiting = self._waiting
        chunk = waiting.popleft()
        while waiting and isinstance(chunk, (str, bytes)) and type(waiting[0]) is type(chunk):
            if len(chunk) + len(waiting[0]) > _CHUNK_LENGTH_MAX:
                break
            chunk += waiting.popleft()
        self._has_room.set()
        return chunk

    async def _send(self, chunk: Any) -> None:
        fields = {"data": b64encode(chunk).decode(), "encoding": "base64"} if isinstance(chunk, bytes) else {"data": chunk}
        fields["id"] = _CHUNK_ID_PREFIX + os.urandom(8).hex()
        try:
            await publish_message(self._nodes, {**self._fields, **fields}, _PATIENCE_S)
        except HalodError as error:
            if not (error.code == "too-large" and isinstance(chunk, (str, bytes)) and len(chunk) > 1):
                raise
            await self._send(chunk[: len(chunk) // 2])
            await self._send(chunk[len(chunk) // 2 :])

    async def _send_end(self, end: dict[str, Any], patience: float) -> None:
        self._is_ending = True
        await publish_message(self._nodes, {**self._fields, **end}, patience)
        self._has_ended = True

    async def _explain(self, error: Exception) -> Exception:
        """Apps take `ended` for a deliberate stop, but only a heartbeat can tell.

        A publish also fails with `ended` if the nodes gave up on this writer, and with `unknown` if a stop met its retry.
        """
        code = getattr(error, "code", None)
        if code not in ("ended", "unknown"):
            return error
        self._has_ended |= code == "ended"
        answer = await self._call("PUT")
        if answer and (getattr(answer, "code", None) in _FINAL_ERRORS or (code == "ended" and self._is_watched)):
            return answer
        return error

    def _fail(self, error: Exception) -> None:
        self._has_ended |= getattr(error, "code", None) in ("ended", "aborted")
        self._failure = self._failure or error
        self._has_work.set()
        self._has_room.set()

    async def _keep_beating(self) -> None:
        began = time.monotonic()
        while not await self._is_sent.until_set(began + _HEARTBEAT_S - time.monotonic()):
            began = time.monotonic()
            await self._beat()
        await self._leave()

    async def _beat(self) -> None:
        error = await self._call("PUT")
        if error is None:
            self._is_watched = True
            self._log.reset()
        elif getattr(error, "code", None) not in _FINAL_ERRORS:
            self._log.add(self._nodes.urls[-1], error)
        elif not self._is_ending:
            self._fail(error)

    async def _leave(self) -> None:
        if self._has_ended:
            await self._call("DELETE")
        self._is_done.set()

    async def _call(self, method: str) -> Exception | None:
        async def ask(url: str, _is_last: bool) -> None:
            target = f"{url}/v1/writer?channel={quote(self._channel, safe='')}"
            await self._nodes.call(method, target, _HEARTBEAT_S, hedge=_HEARTBEAT_S / 4)

        try:
            await try_each_node(self._nodes, "a heartbeat", ask)
        except Exception as error:
            return error
        return None


def _pieces_of(chunk: Any, default: JsonDefault | None) -> list[Any]:
    """They are copies, because the app may change its object before it is sent."""
    if isinstance(chunk, (bytearray, memoryview)):
        chunk = bytes(chunk)
    if isinstance(chunk, (str, bytes)):
        return [chunk[at : at + _CHUNK_LENGTH_MAX] for at in range(0, len(chunk), _CHUNK_LENGTH_MAX)]
    return [json.loads(json.dumps(chunk, default=default))]


def _end_of(error: BaseException | None) -> dict[str, Any]:
    if error is None:
        return {"data": None, "end": True}
    # readers see the reason, and any other error may come from a provider or a database
    hidden = "the stream has failed" if isinstance(error, Exception) else "aborted"
    reason = str(error) if isinstance(error, HalodError) else hidden
    return {"data": reason[:_REASON_LENGTH_MAX], "end": "error"}
