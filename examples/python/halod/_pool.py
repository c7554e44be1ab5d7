"""Connections of httpx, for both clients."""

import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.client import InvalidURL, RemoteDisconnected
from typing import NamedTuple
from urllib.error import URLError
from urllib.parse import urlsplit

from ._network import proxy_for, tls_context
from ._runtime import Request, T

try:
    # httpx would import it at the first request; that fails if gevent has patched a process in which trio is installed
    import httpcore  # noqa: F401
    import httpx

    HAS_HTTPX = hasattr(httpx.HTTPTransport, "handle_request")
except ImportError, AttributeError, NotImplementedError:
    HAS_HTTPX = False

# The most connections that are kept open while idle.
IDLE_MAX = 32
# Node's servers close an idle connection after 5 s, and a request that is sent at that moment is lost.
_KEEP_ALIVE_S = 4


class Route(NamedTuple):
    host: str
    scheme: str
    tls: ssl.SSLContext
    # a socket of gevent works only in the native thread that has created it
    thread: int | None


class Pool[T]:
    """Lends transports of httpx, each of which keeps one connection alive.

    A shared transport would scan all its connections for each request, and there may be hundreds of subscriptions.
    `httpx.Client` would add cookies, a log line for each request, and its own reading of the environment.
    """

    def __init__(self, create: Callable[..., T]) -> None:
        self._create = create
        # it needs no lock, because only one thread can remove an entry
        self._idle: list[tuple[Route, T]] = []

    def take(self, url: str) -> tuple[Route, T]:
        scheme, host = urlsplit(url)[:2]
        thread = None if socket.socket.__module__ == "socket" else threading.get_native_id()
        route = Route(host, scheme, tls_context(scheme), thread)
        for entry in self._idle[::-1]:
            if entry[0] == route:
                with suppress(ValueError):
                    self._idle.remove(entry)
                    return entry
        proxy, limits = proxy_for(scheme, host), httpx.Limits(keepalive_expiry=_KEEP_ALIVE_S)
        return route, self._create(verify=route.tls, proxy=proxy and httpx.Proxy(proxy), limits=limits)

    def give_back(self, route: Route, transport: T) -> None:
        self._idle.append((route, transport))

    def evict(self, keep: int = IDLE_MAX) -> Iterator[T]:
        """The oldest transports, which the caller closes."""
        with suppress(IndexError):
            while len(self._idle) > keep:
                yield self._idle.pop(0)[1]


def httpx_request(request: Request) -> httpx.Request:
    headers = [(name.encode(), value.encode("latin-1")) for name, value in request.headers.items()]
    extensions = {"timeout": dict.fromkeys(("connect", "read", "write"), request.timeout)}
    return httpx.Request(request.method, request.url, headers=headers, content=request.body, extensions=extensions)


@contextmanager
def urllib_errors() -> Iterator[None]:
    """Turns the errors of httpx into those of the standard library, so that the client handles both alike."""
    try:
        yield
    except httpx.InvalidURL as error:
        raise InvalidURL(str(error)) from error
    except httpx.ProtocolError as error:
        raise RemoteDisconnected(str(error)) from error
    except httpx.TransportError as error:
        cause = next(iter(getattr(error.__cause__, "args", ())), None)
        if isinstance(error, httpx.TimeoutException):
            cause = TimeoutError("timed out")
        elif isinstance(error, httpx.ConnectError) and type(cause) is OSError:
            # anyio sums up the failed attempts to connect in a plain error
            cause = ConnectionRefusedError(str(error))
        elif not isinstance(cause, OSError):
            cause = OSError(str(error) or "the connection broke")
        raise (cause if isinstance(error, (httpx.ReadError, httpx.ReadTimeout)) else URLError(cause)) from None
