"""Lets the concurrent publishes of an event loop share requests, because a request costs far more than a message."""

import asyncio
import copy
import time
from dataclasses import dataclass, field
from typing import Any

from ._errors import HalodError, error_of
from ._nodes import Nodes
from ._pool import IDLE_MAX
from ._runtime import Request
from ._wire import encode_json

# A node answers a request as a whole, so this limits how many messages one slow channel can delay.
_MESSAGES_MAX = 128
# This is well below the 1 MiB that nodes and nginx accept. A larger message has its own request.
_BYTES_MAX = 256 * 1024


@dataclass
class _Attempt:
    body: dict[str, Any]
    encoded: bytes
    answer: asyncio.Future[Any] = field(default_factory=asyncio.Future)
    queued_at: float = field(default_factory=time.monotonic)


@dataclass
class _Batch:
    attempts: list[_Attempt] = field(default_factory=list)
    size: int = 0
    task: asyncio.Future[None] = field(init=False)


class PublishBatches:
    """It makes single attempts. Each message keeps its own id, retries and outcome."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        # each request needs a connection
        self._requests = asyncio.Semaphore(IDLE_MAX)
        # the batches that have not been sent yet, by what their messages must have in common
        self._open: dict[object, _Batch] = {}

    async def call(self, method: str, url: str, timeout: float, body: dict[str, Any]) -> Any:
        """Like `Nodes.call`, for one message."""
        # the key may depend on the caller's context, and an ephemeral message must not be resent because another is slow
        request = await self._nodes.request(method, url, timeout, body)
        kind = url, timeout, request.headers.get("Authorization"), body.get("keep") is False
        attempt, batch = _Attempt(body, request.body or b""), self._open.get(kind)
        if batch is None or len(batch.attempts) == _MESSAGES_MAX or batch.size + len(attempt.encoded) > _BYTES_MAX:
            batch = self._open[kind] = _Batch()
            batch.task = asyncio.create_task(self._send_batch(kind, batch, request))
        batch.attempts.append(attempt)
        batch.size += len(attempt.encoded)
        try:
            return await attempt.answer
        except asyncio.CancelledError:
            if all(each.answer.done() for each in batch.attempts):
                self._close(kind, batch)
                batch.task.cancel()
                # the next call of the app must already know that this node has not answered
                await asyncio.wait([batch.task])
            raise

    def _close(self, kind: object, batch: _Batch) -> None:
        if self._open.get(kind) is batch:
            del self._open[kind]

    async def _send_batch(self, kind: object, batch: _Batch, request: Request) -> None:
        async def send_alone(attempt: _Attempt) -> None:
            async with self._requests:
                await self._send(request, [attempt])

        try:
            async with self._requests:
                self._close(kind, batch)
                await self._send(request, batch.attempts)
            await asyncio.gather(*(send_alone(each) for each in batch.attempts if not each.answer.done()))
        finally:
            self._close(kind, batch)
            for attempt in batch.attempts:
                attempt.answer.cancel()

    async def _send(self, request: Request, attempts: list[_Attempt]) -> None:
        """If several messages are refused as a whole, they stay unanswered, because one of them may be the cause."""
        attempts = [each for each in attempts if not each.answer.done()]
        try:
            outcomes = await self._outcomes_of(request, [self._encoded_now(each) for each in attempts]) if attempts else []
            answers = list(zip(attempts, outcomes, strict=True))
        except HalodError as error:
            answers = [(each, copy.copy(error)) for each in attempts] if error.retry or len(attempts) == 1 else []
        except Exception as error:
            answers = [(each, error) for each in attempts]
        for attempt, outcome in answers:
            if not attempt.answer.done():
                (attempt.answer.set_exception if isinstance(outcome, Exception) else attempt.answer.set_result)(outcome)

    async def _outcomes_of(self, request: Request, messages: list[bytes]) -> list[Any]:
        if len(messages) == 1:
            return [await self._nodes.answer_to(request._replace(body=messages[0]))]
        answer = await self._nodes.answer_to(request._replace(body=b'{"messages":[%b]}' % b",".join(messages)))
        return [error_of(result) if "error" in result else result for result in answer["results"]]

    def _encoded_now(self, attempt: _Attempt) -> bytes:
        """The age of a retry includes its wait for a connection."""
        if "ageMs" not in attempt.body:
            return attempt.encoded
        age_ms = attempt.body["ageMs"] + round(1000 * (time.monotonic() - attempt.queued_at))
        return encode_json({**attempt.body, "ageMs": age_ms}, self._nodes.json_default)
