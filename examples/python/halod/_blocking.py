"""The runtime of `Halod`: blocking calls and threads."""

import atexit
import contextvars
import functools
import math
import os
import socket
import ssl
import threading
import time
import urllib.request
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, cast
from urllib.error import HTTPError
from urllib.parse import urlsplit

from ._network import custom_opener, tls_context
from ._pool import HAS_HTTPX, Pool, httpx_request, urllib_errors
from ._runtime import Answer, Flag, Request, T

if HAS_HTTPX:
    import httpx


def complete(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that waits only through `BlockingRuntime`."""
    try:
        work.send(None)
    except StopIteration as end:
        return cast(T, end.value)
    raise AssertionError("a blocking call has waited for an event loop")


def in_thread(call: Callable[..., T], *arguments: Any) -> Future[T]:
    """Unlike those of an executor, the thread does not keep the process from ending."""
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(call(*arguments))
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=contextvars.copy_context().run, args=[run], daemon=True).start()
    return future


class BlockingRuntime:
    """It has no state, so a client can be pickled, and need not be closed."""

    async def send(self, request: Request) -> Answer:
        if HAS_HTTPX and request.url.startswith(("http://", "https://")) and not custom_opener():
            return _PooledAnswer(request)
        return _UrllibAnswer(request)

    async def result_of(self, returned: Any) -> Any:
        return returned

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def spawn(self, work: Coroutine[Any, Any, T]) -> Future[T]:
        return in_thread(complete, work)

    def flag(self) -> Flag:
        return _ThreadFlag()


class _ThreadFlag(threading.Event):
    async def until_set(self, timeout: float = math.inf) -> bool:
        return self.wait(None if timeout == math.inf else timeout)


@functools.cache
def _pool_of(_pid: int) -> Pool[httpx.HTTPTransport]:
    """All clients of a process share a pool. A forked child must not use the connections of its parent."""
    return Pool(httpx.HTTPTransport)


@atexit.register
def close_idle_connections() -> None:
    if HAS_HTTPX:
        for transport in _pool_of(os.getpid()).evict(keep=0):
            transport.close()


class _Interruptible:
    """A timeout would leave a stream unreadable, so another thread ends the connection through a second handle."""

    _handle: socket.socket | None = None

    def _hold(self, descriptor: int) -> None:
        self._handle = socket.fromfd(descriptor, socket.AF_INET, socket.SOCK_STREAM)

    async def interrupt(self) -> None:
        if self._handle:
            with suppress(OSError):
                self._handle.shutdown(socket.SHUT_RDWR)

    async def close(self) -> None:
        if self._handle:
            self._handle.close()


class _PooledAnswer(_Interruptible):
    def __init__(self, request: Request) -> None:
        self._pool = _pool_of(os.getpid())
        with urllib_errors():
            self._route, self._transport = self._pool.take(request.url)
            self._response = response = self._transport.handle_request(httpx_request(request))
        self.status, self.location = response.status_code, response.headers.get("location")
        self._chunks = response.iter_raw()
        if request.is_stream:
            self._hold(response.extensions["network_stream"].get_extra_info("socket").fileno())

    async def read(self) -> bytes:
        with urllib_errors():
            return next(self._chunks, b"")

    async def close(self) -> None:
        await super().close()
        self._response.close()
        self._pool.give_back(self._route, self._transport)
        for transport in self._pool.evict():
            transport.close()


class _UrllibAnswer(_Interruptible):
    """For a copy of the client that runs without httpx, and for an app that has configured urllib."""

    def __init__(self, request: Request) -> None:
        opener = custom_opener() or _opener_with(tls_context(urlsplit(request.url).scheme))
        sent = urllib.request.Request(request.url, request.body, request.headers, method=request.method)
        for name, value in getattr(opener, "addheaders", ()):
            if name.lower() == "user-agent" and not value.startswith("Python-urllib"):
                sent.add_header(name, value)
        try:
            self._response = opener.open(sent, timeout=request.timeout)
            if request.is_stream:
                self._hold(self._response.fileno())
        except HTTPError as refusal:
            self._response = refusal
        # urllib follows redirects itself
        self.location: str | None = None
        self.status: int = self._response.status

    async def read(self) -> bytes:
        return cast(bytes, self._response.read1() if self._handle else self._response.read())

    async def close(self) -> None:
        await super().close()
        self._response.close()


@functools.lru_cache(maxsize=2)
def _opener_with(context: ssl.SSLContext) -> urllib.request.OpenerDirector:
    return urllib.request.build_opener(urllib.request.HTTPSHandler(context=context))
