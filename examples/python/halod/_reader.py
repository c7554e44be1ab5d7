"""Positions, gaps and duplicates of a subscription."""

from collections import OrderedDict, deque
from collections.abc import Iterable
from typing import Any, NamedTuple, cast
from urllib.parse import parse_qsl, urlencode

from ._types import Message
from ._wire import Event

# Nodes keep an id taken for two minutes, and for 4,096 messages. After that it may belong to a new message.
_ID_TAKEN_MS = 120_000
_IDS_MAX = 1_000
# The position before a channel's first message.
_BEGINNING = "1~"


class Gap(NamedTuple):
    channel: str
    reason: str
    position: str
    # what is missing had expired before the subscription began
    is_harmless: bool


class Reader:
    """Where a subscription is in each of its channels, across connections."""

    def __init__(self, channels: Iterable[str], after: str, query: dict[str, Any]) -> None:
        self._named = list(dict.fromkeys(channels))
        self._query = query
        self._saved = split_position(after)
        # where a channel begins that has no saved position
        self._start = after if is_word(after) else "start" if self._saved else "now"
        is_of_one_channel = after.startswith(_BEGINNING) and len(self._named) == 1
        if is_of_one_channel:
            self._saved = {self._named[0]: after}
        # a position or a word such as `now` for each channel, with the user's own once the node has named it
        self._positions = {channel: self._start_of(channel) for channel in self._named}
        # the node's position of the whole stream, for what only a GET request can say
        self._whole: str | None = None
        if (not is_word(after) and not self._saved) or ("presence" in query and "=" not in after):
            self._whole = after
        # the time of each known id, and how much later a duplicate may be
        self._times: OrderedDict[tuple[str, str, str], tuple[int, int]] = OrderedDict()
        self.begin_stream()

    def has_fixed_start(self) -> bool:
        """Whether a later connection would begin with the same message."""
        starts = self._positions.values() if self._whole is None else [self._whole]
        return all(start == "start" or not is_word(start) for start in starts)

    def request(self) -> tuple[str, object]:
        """The query and the body. The node is asked not to redirect, so that the client knows which node it depends on."""
        # `moves` brings a heartbeat every 4 s
        query = list({"moves": 1, **self._query, "relay": 1}.items())
        if self._whole is not None:
            return urlencode([*query, ("after", self._whole), *(("channel", name) for name in self._named)]), None
        return urlencode(query), {"channels": [{"channel": c, "after": after} for c, after in self._positions.items()]}

    def begin_stream(self) -> None:
        self._held: deque[Event] = deque()
        # channels that are read from the oldest or the newest few messages, and so miss nothing before the first
        self._beginning: set[str] = set()
        self._asked = self._whole
        self._unconfirmed = set(map(str, self._named)) if self._asked and is_word(self._asked) else set()
        self.has_started = False

    def add(self, event: Event) -> bool:
        """Returns False if the stream has to be opened again with the user's own channel."""
        data = event["data"]
        if event["name"] == "connected" and self._whole is None and self._add_own_channel(data["user"]):
            return False
        if event["name"] == "subscribed":
            self._unconfirmed.discard(data["channel"])
            start = self._asked or self._positions[data["channel"]]
            if is_word(start) and start != "now" and not data["recovered"]:
                self._beginning.add(data["channel"])
            if is_word(start) and self._whole is None:
                self._positions[data["channel"]] = _BEGINNING if start == "start" else data["position"]
        self._held.append(event)
        self.has_started = not (self._unconfirmed or (self._whole is None and any(map(is_word, self._positions.values()))))
        return True

    def next(self) -> Message | Gap | None:
        """A message waits until its position can say where every channel is."""
        while self.has_started and self._held:
            if item := self._apply(self._held.popleft()):
                return item
        return None

    def _start_of(self, channel: str) -> str:
        return self._saved.get(channel, self._start)

    def _add_own_channel(self, user: str) -> bool:
        """The node reads it unasked, from `now`. Returns True if that is the wrong start."""
        own = f"@{user}"
        if not user or own in self._positions:
            return False
        self._positions = {channel: self._positions[channel] for channel in self._named}
        self._positions[own] = self._start_of(own)
        return self._positions[own] != "now"

    def _apply(self, event: Event) -> Message | Gap | None:
        name, data = event["name"], event["data"]
        if self._whole is not None:
            self._whole = event["id"] or self._whole
        if name not in ("message", "gap", "position"):
            return None
        channel = data["channel"]
        if data.get("keep") is not False:
            self._positions[channel] = data["position"]
        is_at_beginning = channel in self._beginning
        self._beginning.discard(channel)
        if name == "gap":
            # a clearing of the channel may be among the missing messages, and frees the ids for later ones
            is_trimmed = data["reason"] in ("size", "age")
            self._free_ids(channel, only_for_later=is_trimmed)
            return Gap(channel, data["reason"], self._position(event), is_at_beginning and is_trimmed)
        if name == "message" and self._is_new(data):
            return cast(Message, {**data, "position": self._position(event)})
        return None

    def _position(self, event: Event) -> str:
        if self._whole is not None:
            return event["id"] or cast(str, event["data"]["position"])
        return urlencode(self._positions) if len(self._positions) > 1 else self._positions[event["data"]["channel"]]

    def _is_new(self, message: Message) -> bool:
        """After a crash or a split, two nodes may each have stored the same message."""
        if message.get("keep") is False:
            return True
        key = (message["channel"], message.get("user", ""), message["id"])
        time, later_ms = self._times.get(key, (None, 0))
        if time is not None and -_ID_TAKEN_MS < message["time"] - time < later_ms:
            return False
        if message.get("delete") and message["data"] is None:
            self._free_ids(message["channel"])
        self._times[key] = (message["time"], _ID_TAKEN_MS)
        self._times.move_to_end(key)
        if len(self._times) > _IDS_MAX:
            self._times.popitem(last=False)
        return True

    def _free_ids(self, channel: str, only_for_later: bool = False) -> None:
        for key in [key for key in self._times if key[0] == channel]:
            if only_for_later:
                self._times[key] = (self._times[key][0], 0)
            else:
                del self._times[key]


def is_word(after: str) -> bool:
    return after in ("now", "start") or after.startswith("last-")


def split_position(position: str) -> dict[str, str]:
    """The position of each channel in that of a subscription with several; empty for any other position."""
    return dict(parse_qsl(position))


def start_of(after: str | None, last: int | None) -> str:
    if last is not None and is_word(after or "now"):
        return f"last-{last}" if last else "now"
    return after or "now"
