"""The nodes' addresses, and one request to one of them."""

import asyncio
import math
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from typing import Any
from urllib.parse import urljoin

from ._arguments import URL_RULE, clean_key, is_node_url
from ._errors import HalodError, error_of
from ._network import reload_roots_after
from ._retries import logger
from ._runtime import Answer, Request, Runtime, wait_unless_stopped
from ._wire import JsonDefault, encode_json, parse_json

# A reader asks its node for a sign of life after this many silent seconds, and waits as long for it.
SUSPECT_S = 5
# Behind a load balancer, a request that is this late may have gone to a node that hangs, so it is sent again.
HEDGE_S = 2
_HEDGES_MAX = 4
_REDIRECTS_MAX = 10
_HEADERS = {
    "Accept": "text/event-stream, application/json",
    "Accept-Encoding": "identity",
    "Content-Type": "application/json",
    "User-Agent": "halod-python",
}


class Nodes:
    """Its requests raise HalodError for a refusal, and one of `BROKEN` if there is no answer."""

    def __init__(self, runtime: Runtime, urls: list[str], key: object, json_default: JsonDefault | None = None) -> None:
        self.runtime, self.key, self.json_default = runtime, key, json_default
        # the first is the one to try; a client's event loops and workers share this list
        self.urls = urls
        self.last_key = ""

    def move_on(self, failed: str) -> None:
        """Puts the node last, also if several threads report it."""
        self.urls[:] = sorted(self.urls, key=lambda url: url == failed)

    async def request(self, method: str, url: str, timeout: float, body: object = None) -> Request:
        headers = dict(_HEADERS)
        key = self.last_key = clean_key(await self.runtime.result_of(self.key() if callable(self.key) else self.key))
        if key:
            headers["Authorization"] = f"Bearer {key}"
        return Request(method, url, headers, None if body is None else encode_json(body, self.json_default), timeout)

    async def call(
        self,
        method: str,
        url: str,
        timeout: float,
        body: object = None,
        hedge: float = math.inf,
        headers: dict[str, str] | None = None,
    ) -> Any:
        request = await self.request(method, url, timeout, body)
        request.headers.update(headers or {})
        return await self.answer_to(request, hedge)

    async def answer_to(self, request: Request, hedge: float = math.inf) -> Any:
        return await _json_of(await self.open(request, hedge))

    async def greet(self, url: str, is_stopped: Callable[[], bool]) -> Any:
        """Asks for a sign of life, which needs no key."""
        request = Request("GET", f"{url}/v1/subscribe?hello=node", _HEADERS, None, SUSPECT_S)
        return await _json_of(await self.open(request, HEDGE_S / 2, is_stopped))

    async def open(self, request: Request, hedge: float, is_stopped: Callable[[], bool] | None = None) -> Answer:
        """With a single address, it sends the request again after each `hedge` seconds, until an attempt ends."""
        if not is_node_url(self.urls[0]):
            raise HalodError("bad-request", URL_RULE)
        try:
            return await self._hedged(request, hedge, is_stopped)
        except asyncio.CancelledError:
            # the app's timeout may be shorter than the client's, which would then never find the node silent
            url = request.url.rpartition("/v1/")[0]
            logger.info("a request was cancelled before %s answered", url)
            self.move_on(url)
            raise

    async def _hedged(self, request: Request, hedge: float, is_stopped: Callable[[], bool] | None) -> Answer:
        if len(self.urls) > 1:
            hedge = math.inf
        if hedge == math.inf and is_stopped is None:
            return await self._send(request)
        attempts: list[Future[Answer] | asyncio.Future[Answer]] = []
        has_ended = self.runtime.flag()
        try:
            while True:
                attempts.append(self.runtime.spawn(self._send(request)))
                attempts[-1].add_done_callback(lambda _: has_ended.set())
                if await wait_unless_stopped(has_ended, hedge if len(attempts) <= _HEDGES_MAX else math.inf, is_stopped):
                    return attempts.pop([attempt.done() for attempt in attempts].index(True)).result()
                logger.info("no answer yet from %s, so the request is sent again", self.urls[0])
        finally:
            for attempt in attempts:
                attempt.cancel()
                attempt.add_done_callback(self._discard)

    def _discard(self, attempt: Future[Answer] | asyncio.Future[Answer]) -> None:
        if not attempt.cancelled() and not attempt.exception():
            self.runtime.spawn(attempt.result().close())

    async def _send(self, request: Request, redirects: int = 0) -> Answer:
        try:
            answer = await self.runtime.send(request)
        except OSError as error:
            reload_roots_after(error)
            raise
        if answer.status < 300:
            return answer
        with suppress(ValueError, KeyError, TypeError):
            raise error_of(await _json_of(answer))
        text = f"the answer was {answer.status}"
        if answer.status == 404:
            text += "; use a node's own address with its path, because a proxy may not forward this call"
        if answer.status < 400 and answer.location:
            target = urljoin(request.url, answer.location)
            if request.method == "GET" and redirects < _REDIRECTS_MAX and target.startswith(("http://", "https://")):
                return await self._send(request._replace(url=target), redirects + 1)
            text += f", a redirect to {target.partition('?')[0]}"
        raise HalodError("http", text, retry=answer.status >= 500 or answer.status in (408, 429))


async def _json_of(answer: Answer) -> Any:
    return parse_json(await body_of(answer))


async def body_of(answer: Answer) -> bytes:
    chunks = []
    try:
        while chunk := await answer.read():
            chunks.append(chunk)
    finally:
        await answer.close()
    return b"".join(chunks)
