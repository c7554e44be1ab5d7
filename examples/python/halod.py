"""A halod client that needs only Python's standard library. docs/python.md is its manual.

    halod = Halod("http://127.0.0.1:7400", "http://127.0.0.1:7401", key="an API key or a token")
    halod.publish("room:1", {"text": "hi"})
    for message in halod.subscribe("room:1", last=50):
        print(message["channel"], message["data"])
"""

from __future__ import annotations

import json
import logging
import random
import socket
import threading
import time
import uuid
from collections import OrderedDict
from contextlib import closing, suppress
from http.client import HTTPException, HTTPResponse
from typing import Any, Callable, Generator, Iterable, Iterator, Literal, TypedDict, cast
from urllib.error import HTTPError
from urllib.parse import parse_qsl, quote, urlencode
from urllib.request import Request, urlopen

__all__ = ["Halod", "HalodError", "Message", "Published"]

# A reader asks its node for a sign of life after this many silent seconds, and waits as long for it.
_SUSPECT_S = 5
# A node writes to each stream every 25 s.
_SILENCE_MAX_S = 35
# A node answers a publish within 20 s, including the time for the app's hook.
_ANSWER_MAX_S = 20
# Nodes keep an id taken for two minutes, and for 4,096 messages. After that it may belong to a new message.
_ID_TAKEN_MS = 120_000
_IDS_MAX = 1_000
# A worker waits this long for messages, and so notices within this time that it should stop.
_WORK_WAIT_S = 2
# Handlers begin only in this first share of a lease, so that what is done is acknowledged in time.
_BEGIN_SHARE = 0.1
# Fewer failures in a row are not reported, because they are normal when a node leaves.
_FAILURES_TO_REPORT = 5
# The position before a channel's first message.
_BEGINNING = "1~"
# What the network, or a proxy that answers in place of a node, may raise.
_BROKEN = (OSError, HTTPException, json.JSONDecodeError, UnicodeDecodeError)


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


class HalodError(Exception):
    """A node refused the call or could not be reached, or messages are missing (the code `gap`).

    `retry` says whether the same call may succeed later. After a gap in a subscription, `position` continues behind it.
    """

    def __init__(self, code: str, message: str, retry: bool = False, position: str | None = None) -> None:
        super().__init__(f"{message} ({code})")
        self.code = code
        self.retry = retry
        self.position = position


class Halod:
    def __init__(self, *urls: str, key: str | Callable[[], str] | None = None) -> None:
        """`urls`: of any nodes of the cluster. `key`: the API key, a token, or a function that returns a fresh token."""
        if not urls:
            raise ValueError("pass the address of a node")
        self._urls = [url.rstrip("/") for url in urls]
        self._key = key

    def publish(self, channel: str, data: Any, id: str | None = None, patience: float = 30, **more: Any) -> Published:
        """Returns once the message is stored. Retries for `patience` seconds with the same id, so it is stored only once.

        `more`: other fields of the request, such as `keep=False`.
        """
        body = {"channel": channel, "data": data, "id": id or str(uuid.uuid4()), **more}
        began, delays, timeout = time.monotonic(), _delays(), _SUSPECT_S
        while True:
            url = self._urls[0]
            try:
                with self._open(f"{url}/v1/publish", timeout, body) as answer:
                    return cast(Published, json.load(answer))
            except _BROKEN as error:
                failure = HalodError("unreachable", str(error), retry=True)
                timeout = min(2 * timeout, _ANSWER_MAX_S)
            except HalodError as error:
                failure = error
            if not failure.retry:
                raise failure
            self._move_on(url)
            delay = next(delays)
            if time.monotonic() + delay > began + patience:
                raise failure
            time.sleep(delay)
            # with its age, a retry does not bring back a message that was deleted meanwhile
            body["ageMs"] = round(1000 * (time.monotonic() - began))

    def history(self, channel: str, *, on_gap: Callable[[str, str], object] | None = None, **query: Any) -> list[Message]:
        """Stored messages: the newest, or those `before` or `after` a position, at most `limit`. Tries each node once."""
        query = {name: value for name, value in query.items() if value is not None}
        for name in {"after", "before"} & query.keys():
            query[name] = _split(query[name]).get(channel, query[name])
        page = self._get(f"/v1/history/{quote(channel, safe='')}?{urlencode(query)}")
        if page["gap"] and on_gap:
            on_gap(channel, "unknown")
        elif page["gap"] and not _is_word(query.get("after", "now")):
            raise _gap_error(channel, "unknown")
        return cast("list[Message]", page["messages"])

    def subscribe(
        self,
        *channels: str,
        on_gap: Callable[[str, str], object] | None = None,
        after: str | None = None,
        last: int | None = None,
        **query: Any,
    ) -> Generator[Message, None, None]:
        """Yields messages forever, each once. As `after`, the `position` of a message resumes all the channels.

        Where messages are missing, it calls `on_gap(channel, reason)`, or else raises the error `gap`.
        """
        if last is not None and _is_word(after or "now"):
            after = f"last-{last}" if last else "now"
        reader = _Reader(channels, after or "now", query, on_gap)
        delays = _delays()
        while True:
            url, opened = self._urls[0], time.monotonic()
            with closing(self._events(url, reader)) as events:
                if (yield from reader.read(events)):
                    continue
            self._move_on(url)
            if time.monotonic() - opened > _SUSPECT_S:
                delays = _delays()
            time.sleep(next(delays))

    def consume(
        self,
        name: str,
        handler: Callable[[Message], object],
        *,
        limit: int = 100,
        on_gap: Callable[[str | None, str], object] | None = None,
        on_error: Callable[[Exception, Message | None], object] | None = None,
        stop: threading.Event | None = None,
        **settings: Any,
    ) -> None:
        """Creates the group, and works for it until `stop` is set. `settings`: `match` or `channels`, and `lease`.

        A message is acknowledged when `handler` returns. Without `on_error` and `on_gap`, errors and gaps are logged.
        """
        _Worker(self, name, handler, on_gap, on_error, stop or threading.Event()).run(settings, limit)

    def _events(self, url: str, reader: _Reader) -> Generator[_Event, None, None]:
        """The events of one stream. They end if another attempt may succeed."""

        def is_alive() -> bool:
            # with one address there is no other node to go to
            return len(self._urls) == 1 or _is_alive(url)

        is_open = False
        try:
            if not is_alive():
                return
            query, body = reader.request()
            with self._open(f"{url}/v1/subscribe?{query}", _SILENCE_MAX_S, body) as stream:
                is_open = True
                with closing(_watched(stream, is_alive)) as lines:
                    yield from _parse_events(lines)
        except _BROKEN:
            pass
        except HalodError as error:
            has_expired = is_open and error.code == "unauthorized" and callable(self._key)
            if not (error.retry or has_expired or (error.code == "method-not-allowed" and reader.fall_back())):
                raise

    def _get(self, path: str) -> Any:
        untried = len(self._urls)
        while True:
            url, untried = self._urls[0], untried - 1
            try:
                # a node answers within 5 s, once the app has allowed the request
                with self._open(url + path, 2 * _SUSPECT_S if untried else _ANSWER_MAX_S) as answer:
                    return json.load(answer)
            except (HalodError, *_BROKEN) as error:
                if isinstance(error, HalodError) and not error.retry:
                    raise
                self._move_on(url)
                if not untried:
                    raise

    def _open(self, url: str, timeout: float, body: object = None, method: str | None = None) -> HTTPResponse:
        headers = {"Accept": "text/event-stream, application/json", "Content-Type": "application/json"}
        key = self._key() if callable(self._key) else self._key
        if key:
            headers["Authorization"] = f"Bearer {key}"
        # escapes would count towards the limit of a message, so only halves of surrogate pairs get them
        data = None if body is None else json.dumps(body, ensure_ascii=False).encode(errors="backslashreplace")
        try:
            return cast(HTTPResponse, urlopen(Request(url, data, headers, method=method), timeout=timeout))
        except HTTPError as answer:
            with answer:
                try:
                    refusal = _error_of(json.load(answer))
                except (ValueError, KeyError, TypeError):
                    may_pass = answer.code >= 500 or answer.code in (408, 429)
                    refusal = HalodError("http", f"the answer was {answer.code}", retry=may_pass)
            raise refusal from None

    def _move_on(self, failed: str) -> None:
        """Puts the node last, also if several threads report it."""
        self._urls = sorted(self._urls, key=lambda url: url == failed)


class _Worker:
    """Fetches the messages of a group in batches, handles one at a time, and acknowledges them."""

    def __init__(
        self,
        halod: Halod,
        name: str,
        handler: Callable[[Message], object],
        on_gap: Callable[[str | None, str], object] | None,
        on_error: Callable[[Exception, Message | None], object] | None,
        stop: threading.Event,
    ) -> None:
        self._halod, self._name, self._handler = halod, name, handler
        self._on_gap, self._on_error, self._stop = on_gap, on_error, stop

    def run(self, settings: dict[str, Any], limit: int) -> None:
        self._call("PUT", "", settings)
        while not self._stop.is_set():
            try:
                batch = self._call("POST", "/next", {"limit": limit, "wait": _WORK_WAIT_S})
            except HalodError as error:
                if error.code != "not-found":
                    raise
                # the group was deleted, or a cluster without a disk has started again
                self._call("PUT", "", settings)
                self._report_gap(None, "reset")
                continue
            if batch and (batch["messages"] or "gaps" in batch):
                self._work(batch)

    def _work(self, batch: Any) -> None:
        began = time.monotonic()
        done: list[int] = []
        # by channel, because the messages after a failed one must wait for it
        failed: dict[str, int] = {}
        for gap in batch.get("gaps", []):
            self._report_gap(gap["channel"], gap["reason"])
        try:
            for i, message in enumerate(batch["messages"]):
                if self._stop.is_set() or (i > 0 and time.monotonic() - began > _BEGIN_SHARE * batch["lease"]):
                    break
                if message["channel"] in failed:
                    continue
                try:
                    self._handler(message)
                    done.append(i)
                except Exception as error:
                    failed[message["channel"]] = i
                    self._report(error, message)
        finally:
            # also after Ctrl-C
            body = {"receipt": batch["receipt"], "done": done, "failed": list(failed.values())}
            is_acknowledged = False
            with suppress(HalodError):
                is_acknowledged = self._call("POST", "/ack", body, began + batch["lease"]) is not None
            if not is_acknowledged or time.monotonic() > began + batch["lease"]:
                self._report(HalodError("timeout", "messages were not acknowledged within the lease, and may come again"))

    def _call(self, method: str, path: str, body: dict[str, Any], until: float | None = None) -> Any:
        """Tries until the time `until`, or without it until the worker should stop, and then returns None."""
        halod, delays, failures = self._halod, _delays(), 0
        while True:
            url = halod._urls[0]
            try:
                target = f"{url}/v1/groups/{quote(self._name, safe='')}{path}"
                with halod._open(target, body.get("wait", 0) + _SUSPECT_S, body, method) as answer:
                    return json.load(answer)
            except _BROKEN as error:
                failure = HalodError("unreachable", f"no node answers at {url}: {error}", retry=True)
            except HalodError as error:
                if not error.retry:
                    raise
                failure = error
            halod._move_on(url)
            failures += 1
            if failures == _FAILURES_TO_REPORT:
                self._report(failure)
            time.sleep(min(next(delays), _WORK_WAIT_S))
            if self._stop.is_set() if until is None else time.monotonic() > until:
                return None

    def _report_gap(self, channel: str | None, reason: str) -> None:
        if self._on_gap:
            self._on_gap(channel, reason)
        else:
            self._report(HalodError("gap", f"messages of {channel or 'its channels'} are missing, for the reason {reason!r}"))

    def _report(self, error: Exception, message: Message | None = None) -> None:
        if self._on_error:
            self._on_error(error, message)
        else:
            where = f", message {message['id']} of {message['channel']}" if message else ""
            logging.getLogger("halod").error("group %s%s: %s", self._name, where, error, exc_info=error if message else None)


class _Event(TypedDict):
    name: str
    id: str
    data: Any


class _Reader:
    """Where a subscription is in each of its channels, across connections."""

    def __init__(
        self, channels: Iterable[str], after: str, query: dict[str, Any], on_gap: Callable[[str, str], object] | None
    ) -> None:
        self._named = list(dict.fromkeys(channels))
        self._query = query
        self._on_gap = on_gap
        self._saved = _split(after)
        # where a channel begins that has no saved position
        self._start = after if _is_word(after) else "start" if self._saved else "now"
        is_of_one_channel = after.startswith(_BEGINNING) and len(self._named) == 1
        if is_of_one_channel:
            self._saved = {self._named[0]: after}
        # a position or a word such as `now` for each channel, with the user's own once the node has named it
        self._positions = {channel: self._start_of(channel) for channel in self._named}
        # the node's position of the whole stream, for what only a GET request can say
        self._whole: str | None = None
        if (not _is_word(after) and not self._saved) or ("presence" in query and "=" not in after):
            self._whole = after
        self._times: OrderedDict[tuple[str, str, str], int] = OrderedDict()

    def request(self) -> tuple[str, object]:
        """The query and the body. The node is asked not to redirect, so that the client knows which node it depends on."""
        query = list({**self._query, "relay": 1}.items())
        if self._whole is not None:
            return urlencode([*query, ("after", self._whole), *(("channel", name) for name in self._named)]), None
        return urlencode(query), {"channels": [{"channel": c, "after": after} for c, after in self._positions.items()]}

    def fall_back(self) -> bool:
        """Nodes of 1.0.0-rc.1 only take GET, which has one start for all channels. Returns whether that is enough."""
        starts = set(self._positions.values()) or {self._start}
        if self._whole is not None or len(starts) > 1:
            return False
        self._whole = starts.pop()
        return True

    def read(self, events: Iterable[_Event]) -> Generator[Message, None, bool]:
        """Yields the messages of one stream. Returns True if it has to be opened again with the user's own channel."""
        held: list[_Event] = []
        # channels that are read from the oldest or the newest few messages, and so miss nothing before the first
        beginning: set[str] = set()
        asked = self._whole
        for event in events:
            data = event["data"]
            if event["name"] == "connected" and self._whole is None and self._add_own_channel(data["user"]):
                return True
            if event["name"] == "subscribed":
                start = asked or self._positions[data["channel"]]
                if _is_word(start) and start != "now" and not data["recovered"]:
                    beginning.add(data["channel"])
                if _is_word(start) and self._whole is None:
                    self._positions[data["channel"]] = _BEGINNING if start == "start" else data["position"]
            held.append(event)
            # a message waits until its position can say where every channel is
            if self._whole is None and any(map(_is_word, self._positions.values())):
                continue
            for each in held:
                yield from self._apply(each, beginning)
            held.clear()
        return False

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

    def _apply(self, event: _Event, beginning: set[str]) -> Iterator[Message]:
        name, data = event["name"], event["data"]
        if self._whole is not None:
            self._whole = event["id"] or self._whole
        if name not in ("message", "gap", "position"):
            return
        channel = data["channel"]
        if data.get("keep") is not False:
            self._positions[channel] = data["position"]
        if name == "gap":
            self._on_missing(channel, data["reason"], channel in beginning, self._position(event))
        elif name == "message" and self._is_new(data):
            yield cast(Message, {**data, "position": self._position(event)})
        beginning.discard(channel)

    def _position(self, event: _Event) -> str:
        if self._whole is not None:
            return event["id"] or cast(str, event["data"]["position"])
        return urlencode(self._positions) if len(self._positions) > 1 else self._positions[event["data"]["channel"]]

    def _on_missing(self, channel: str, reason: str, is_at_beginning: bool, position: str) -> None:
        # a clearing of the channel may be among the missing messages
        self._free_ids(channel)
        if self._on_gap:
            self._on_gap(channel, reason)
        elif not (is_at_beginning and reason in ("size", "age")):
            raise _gap_error(channel, reason, position)

    def _is_new(self, message: Message) -> bool:
        """After a crash or a split, two nodes may each have stored the same message."""
        if message.get("keep") is False:
            return True
        key = (message["channel"], message.get("user", ""), message["id"])
        if key in self._times and abs(message["time"] - self._times[key]) < _ID_TAKEN_MS:
            return False
        if message.get("delete") and message["data"] is None:
            self._free_ids(message["channel"])
        self._times[key] = message["time"]
        self._times.move_to_end(key)
        if len(self._times) > _IDS_MAX:
            self._times.popitem(last=False)
        return True

    def _free_ids(self, channel: str) -> None:
        for key in [key for key in self._times if key[0] == channel]:
            del self._times[key]


def _is_word(after: str) -> bool:
    return after in ("now", "start") or after.startswith("last-")


def _split(position: str) -> dict[str, str]:
    """The position of each channel in that of a subscription with several; empty for any other position."""
    return dict(parse_qsl(position))


def _gap_error(channel: str, reason: str, position: str | None = None) -> HalodError:
    text = f"messages of {channel!r} are missing, for the reason {reason!r}; pass on_gap to continue after such a gap"
    return HalodError("gap", text, position=position)


def _error_of(body: Any) -> HalodError:
    return HalodError(body["error"]["code"], body["error"]["message"], body["error"]["retry"])


def _delays() -> Iterator[float]:
    """Seconds to wait before each retry: random, so that clients do not retry together, with a growing maximum."""
    longest = 0.2
    while True:
        yield random.random() * longest
        longest = min(10, 2 * longest)


def _is_alive(url: str) -> bool:
    try:
        with urlopen(f"{url}/v1/subscribe?hello=node", timeout=_SUSPECT_S):
            return True
    except HTTPError as answer:
        with answer:
            return answer.code < 500
    except _BROKEN:
        return False


def _watched(stream: HTTPResponse, is_alive: Callable[[], bool]) -> Generator[bytes, None, None]:
    """The lines of a stream. They end if it is silent and its node gives no sign of life, long before a heartbeat is due."""
    done, heard = threading.Event(), time.monotonic()
    # a time-out would leave the stream unreadable, so a thread ends the connection through a second handle
    connection = socket.fromfd(stream.fileno(), socket.AF_INET, socket.SOCK_STREAM)

    def watch() -> None:
        nonlocal heard
        while not done.wait(heard + _SUSPECT_S - time.monotonic()):
            if time.monotonic() - heard < _SUSPECT_S:
                continue
            if not is_alive():
                with suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)
                return
            heard = time.monotonic()

    with connection:
        threading.Thread(target=watch, daemon=True).start()
        try:
            for line in stream:
                heard = time.monotonic()
                yield line
        finally:
            done.set()


def _parse_events(lines: Iterable[bytes]) -> Iterator[_Event]:
    """Server-sent events. Raises HalodError for those that end the stream."""
    fields: dict[str, str] = {}
    for line in lines:
        field, _, value = line.decode().rstrip("\r\n").partition(": ")
        if field:
            fields[field] = f"{fields[field]}\n{value}" if field == "data" and field in fields else value
            continue
        if "data" in fields:
            name, data = fields.get("event", "message"), json.loads(fields["data"])
            if name == "refused":
                raise _error_of(data)
            if name == "close" and data["code"] in (4401, 4403):
                raise HalodError("unauthorized" if data["code"] == 4401 else "forbidden", data["reason"])
            yield _Event(name=name, id=fields.get("id", ""), data=data)
        fields = {}
