"""Proxies and certificates, which are those that `urlopen` would use."""

import functools
import os
import ssl
import urllib.request
from collections.abc import Callable
from typing import Any, cast


def proxy_for(scheme: str, host: str) -> str | None:
    proxy = urllib.request.getproxies().get(scheme)
    if not proxy or urllib.request.proxy_bypass(host):
        return None
    # urllib asks for a tunnel in plain HTTP, whatever the proxy's scheme is
    return proxy if scheme == "http" and "://" in proxy else f"http://{proxy.split('://')[-1]}"


def tls_context(scheme: str) -> ssl.SSLContext:
    """It is shared, because loading the root certificates costs as much as a hundred requests."""
    if scheme != "https":
        return _context_without_roots()
    for handler in getattr(_installed_opener(), "handlers", ()):
        if context := getattr(handler, "_context", None):
            return cast("ssl.SSLContext", context)
    # gevent may replace the class after a fork, and then the earlier contexts no longer work
    return _load_context(ssl._create_default_https_context, ssl.SSLContext, os.getenv("SSL_CERT_FILE"), os.getenv("SSL_CERT_DIR"))


def reload_roots_after(error: Exception) -> None:
    """A root certificate that is installed after a failed handshake takes effect without a restart."""
    if isinstance(getattr(error, "reason", None), ssl.SSLCertVerificationError):
        _load_context.cache_clear()


def custom_opener() -> urllib.request.OpenerDirector | None:
    """What the app has passed to `install_opener`, if that changes more than the certificates."""
    opener = _installed_opener()
    return opener if opener and _is_custom(opener) else None


def _installed_opener() -> urllib.request.OpenerDirector | None:
    return getattr(urllib.request, "_opener", None)


@functools.lru_cache(maxsize=1)
def _is_custom(opener: urllib.request.OpenerDirector) -> bool:
    """The first call of `urlopen` in a process installs an opener too."""

    def settings(of: Any) -> object:
        return of.addheaders, [(type(handler), getattr(handler, "proxies", None)) for handler in of.handlers]

    return type(opener) is not urllib.request.OpenerDirector or settings(opener) != settings(urllib.request.build_opener())


@functools.lru_cache(maxsize=1)
def _load_context(create: Callable[[], ssl.SSLContext], *_cache_key: object) -> ssl.SSLContext:
    return create()


@functools.cache
def _context_without_roots() -> ssl.SSLContext:
    return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
