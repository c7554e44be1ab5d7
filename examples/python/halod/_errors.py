"""The client's error, and how other failures become one."""

import json
import socket
import ssl
from http.client import HTTPException
from typing import Any

# What the network, or a proxy that answers in place of a node, may raise.
BROKEN = (OSError, HTTPException, json.JSONDecodeError, UnicodeDecodeError)


class HalodError(Exception):
    """A node refused the call or could not be reached, or messages are missing (the code `gap`).

    `retry` says whether the same call may succeed later. After a gap in a subscription, `position` continues behind it.
    """

    def __init__(self, code: str, message: str | None = None, retry: bool = False, position: str | None = None) -> None:
        if message is None:
            # Celery rebuilds an error from its `args`, which hold only the text
            message, _, code = code.removesuffix(")").rpartition(" (")
        super().__init__(f"{message} ({code})")
        self.code = code
        self.retry = retry
        self.position = position
        self._message = message

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.code, self._message), self.__dict__


def error_of(body: Any) -> HalodError:
    return HalodError(body["error"]["code"], body["error"]["message"], body["error"]["retry"])


def gap_error(channel: str, reason: str, position: str | None = None) -> HalodError:
    text = f"messages of {channel!r} are missing, for the reason {reason!r}; pass on_gap to continue after such a gap"
    return HalodError("gap", text, position=position)


def is_timeout(error: Exception) -> bool:
    return isinstance(getattr(error, "reason", error), socket.timeout)


def was_never_sent(error: Exception) -> bool:
    return isinstance(getattr(error, "reason", error), (ConnectionRefusedError, socket.gaierror, ssl.SSLCertVerificationError))
