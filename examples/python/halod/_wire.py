"""JSON and server-sent events."""

import json
from collections import deque
from collections.abc import Callable
from decimal import Decimal
from typing import Any, TypedDict

from ._errors import HalodError, error_of

JsonDefault = Callable[[Any], Any]


def parse_json(text: str | bytes) -> Any:
    """Parses JSON that contains messages. An integer with too many digits for `int` becomes a `Decimal`."""

    def integer(digits: str) -> int | Decimal:
        try:
            return int(digits)
        except ValueError:
            return Decimal(digits)

    try:
        return json.loads(text)
    except ValueError:
        return json.loads(text, parse_int=integer)


class Event(TypedDict):
    name: str
    id: str
    data: Any


def encode_json(body: object, default: JsonDefault | None) -> bytes:
    """Spaces and escapes would count towards the limit of a message, so only halves of surrogate pairs are escaped."""
    return json.dumps(body, ensure_ascii=False, separators=(",", ":"), default=default).encode(errors="backslashreplace")


class EventParser:
    """Finds the events in the bytes of one stream."""

    def __init__(self) -> None:
        self._lines: deque[bytes] = deque()
        self._rest = b""
        self._fields: dict[str, str] = {}

    def feed(self, chunk: bytes) -> None:
        self._lines.extend((self._rest + chunk).split(b"\n"))
        self._rest = self._lines.pop()

    def next(self) -> Event | None:
        """Returns None if it needs more bytes. Raises HalodError for an event that ends the stream."""
        while self._lines:
            fields = self._fields
            field, _, value = self._lines.popleft().decode().rstrip("\r").partition(": ")
            if field:
                fields[field] = f"{fields[field]}\n{value}" if field == "data" and field in fields else value
                continue
            self._fields = {}
            if "data" in fields:
                name, data = fields.get("event", "message"), parse_json(fields["data"])
                if name == "refused":
                    raise error_of(data)
                if name == "close" and data["code"] in (4401, 4403):
                    raise HalodError("unauthorized" if data["code"] == 4401 else "forbidden", data["reason"])
                return Event(name=name, id=fields.get("id", ""), data=data)
        return None
