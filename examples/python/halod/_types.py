"""What calls return, and what handlers receive."""

import threading
from collections.abc import Callable
from typing import Any, Literal, TypedDict


class Published(TypedDict):
    id: str
    channel: str
    position: str
    copies: int


class _MessageFields(TypedDict):
    id: str
    channel: str
    data: Any
    position: str
    time: int


class Message(_MessageFields, total=False):
    user: str
    encoding: Literal["base64"]
    keep: bool
    end: Literal[True, "error"]
    delete: bool
    erased: bool
    key: str
    replaces: str
    edited: int
    version: str
    publisher: str
    seq: int


class WorkContext:
    """The second argument of a handler that takes one. `attempt` counts from 1."""

    def __init__(self, attempt: int) -> None:
        self.attempt = attempt
        self._signal = threading.Event()
        self._can_stop = False
        self._cancel: Callable[[], object] = lambda: None

    @property
    def signal(self) -> threading.Event:
        """Is set when the message is no longer this handler's. An `async` handler is also cancelled then."""
        self._can_stop = True
        return self._signal


class Refreshed(TypedDict):
    """How many `nodes` have applied the call, and how many are `missing` and will apply it later."""

    nodes: int
    missing: int
