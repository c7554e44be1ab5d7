"""A halod client that needs only Python's standard library. docs/python.md is its manual.

    halod = Halod("http://127.0.0.1:7400", "http://127.0.0.1:7401", key="an API key or a token")
    halod.publish("room:1", {"text": "hi"})
    for message in halod.subscribe("room:1", last=50):
        print(message["channel"], message["data"])
"""

from __future__ import annotations

import asyncio
import contextvars
import dataclasses
import inspect
import json
import logging
import math
import os
import random
import signal
import socket
import subprocess
import sys
import threading
import time
import traceback
import uuid
import warnings
from collections import OrderedDict, deque
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import closing, contextmanager, suppress
from decimal import Decimal
from http.client import HTTPException, HTTPResponse
from typing import Any, Awaitable, Callable, Generator, Iterable, Iterator, Literal, TypedDict, cast
from urllib.error import HTTPError
from urllib.parse import parse_qsl, quote, urlencode
from urllib.request import Request, urlopen

__all__ = ["Halod", "HalodError", "Message", "Published", "WorkContext"]

# A reader asks its node for a sign of life after this many silent seconds, and waits as long for it.
_SUSPECT_S = 5
# A node writes to each stream every 25 s.
_SILENCE_MAX_S = 35
# A node answers a publish within 20 s, including the time for the app's hook.
_ANSWER_MAX_S = 20
# Behind a load balancer, a request that is this late may have gone to a node that hangs, so it is sent again.
_HEDGE_S = 2
_HEDGES_MAX = 4
# An unanswered renewal is sent again sooner, because its lease is running out.
_RENEWAL_HEDGE_S = 0.5
# The longest wait before a retry.
_BACKOFF_CAP_S = 10
# Nodes keep an id taken for two minutes, and for 4,096 messages. After that it may belong to a new message.
_ID_TAKEN_MS = 120_000
_IDS_MAX = 1_000
# A worker waits this long for messages, and so notices within this time that it should stop.
_WORK_WAIT_S = 2
# A worker leaves a node that is this late with an answer. From the third silence in a row, the time doubles.
_WORK_ANSWER_S = 2
_LEASE_S = 8
_TIMEOUT_S = 600
# A worker's child process renews its leases this often.
_RENEWER_TICK_S = 1
# A worker checks its leases and handlers this often.
_TICK_S = 0.02
# A channel's messages wait this long for a handler, and then they go back to the group.
_SLOT_WAIT_S = 0.05
# A handler begins messages of one channel for this long, and then it is another channel's turn.
_TURN_S = 0.5
# A handler that ignores its timeout counts towards the concurrency for this much longer.
_ABANDON_S = 10
# While a group's owner is silent, its leases do not run out. Another node takes over within this time.
_FAILOVER_S = 10
# A call is reported once it has failed this often or for this long. Less is normal when a node leaves.
_FAILURES_TO_REPORT = 5
_REPORT_AFTER_S = 8
# The position before a channel's first message.
_BEGINNING = "1~"
# What the network, or a proxy that answers in place of a node, may raise.
_BROKEN = (OSError, HTTPException, json.JSONDecodeError, UnicodeDecodeError)
# The further keyword arguments of each call that a node understands.
_PUBLISH_FIELDS = {"ageMs", "as", "encoding", "end", "ifAbsent", "keep", "key", "publisher", "replaces", "seq", "while"}
_COMMON_PARAMETERS = {"age", "from", "relay", "token", "user"}
_HISTORY_PARAMETERS = {"after", "before", "last", "limit", *_COMMON_PARAMETERS}
_SUBSCRIBE_PARAMETERS = {"moves", "presence", *_COMMON_PARAMETERS}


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
        self._message = message

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.code, self._message), self.__dict__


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


class Halod:
    def __init__(self, *urls: str, key: str | Callable[[], str] | None = None) -> None:
        """`urls`: of any nodes of the cluster. `key`: the API key, a token, or a function that returns a fresh token."""
        if not urls:
            raise ValueError("pass the address of a node")
        _check_separate("urls", urls)
        self._urls = [url.rstrip("/") for url in urls]
        self._key = key
        self._last_key: str | None = None

    def publish(self, channel: str, data: Any, id: str | None = None, patience: float = 30, **more: Any) -> Published:
        """Returns once the message is stored. Retries for `patience` seconds with the same id, so it is stored only once.

        The last attempt may end after that time. `more`: other fields of the request, such as `keep=False`.
        """
        _warn_of_unknown("publish", more, _PUBLISH_FIELDS)
        body = {"channel": channel, "data": data, "id": id or str(uuid.uuid4()), **more}
        began, backoff, timeout = time.monotonic(), _Backoff(len(self._urls)), _SUSPECT_S
        # a single URL may be a load balancer with one silent node, which quick retries get past
        quick_retries = 2 if len(self._urls) == 1 and more.get("keep") is not False else 0
        while True:
            url = self._urls[0]
            try:
                with self._open(f"{url}/v1/publish", timeout, body) as answer:
                    return cast(Published, json.load(answer))
            except _BROKEN as error:
                failure = HalodError("unreachable", str(error), retry=True)
                if quick_retries and _is_timeout(error):
                    timeout, quick_retries = _HEDGE_S, quick_retries - 1
                else:
                    timeout = min(2 * max(timeout, _SUSPECT_S), _ANSWER_MAX_S)
            except HalodError as error:
                failure = error
            if not failure.retry:
                raise failure
            self._move_on(url)
            delay = backoff.after(failure)
            if time.monotonic() + delay > began + patience:
                raise failure
            time.sleep(delay)
            # with its age, a retry does not bring back a message that was deleted meanwhile
            body["ageMs"] = round(1000 * (time.monotonic() - began))

    def history(self, channel: str, *, on_gap: Callable[[str, str], object] | None = None, **query: Any) -> list[Message]:
        """Stored messages: the newest, or those `before` or `after` a position, at most `limit`. Tries each node once."""
        _warn_of_unknown("history", query, _HISTORY_PARAMETERS)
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

        The subscription starts at this call, but a node's errors are raised when you iterate.
        Where messages are missing, it calls `on_gap(channel, reason)`, or else raises the error `gap`.
        """
        _warn_of_unknown("subscribe", query, _SUBSCRIBE_PARAMETERS)
        _check_separate("channels", channels)
        _warn_of_patterns(channels)
        if last is not None and _is_word(after or "now"):
            after = f"last-{last}" if last else "now"
        messages = _primed(self._read(_Reader(channels, after or "now", query, on_gap)))
        next(messages)
        return cast("Generator[Message, None, None]", messages)

    def consume(
        self,
        name: str,
        handler: Callable[[Message], object] | Callable[[Message, WorkContext], object],
        *,
        concurrency: int | None = None,
        timeout: float | None = None,
        when_full: Literal["drop", "refuse"] | None = None,
        limit: int = 100,
        on_gap: Callable[[str | None, str], object] | None = None,
        on_error: Callable[[Exception, Message | None], object] | None = None,
        stop: threading.Event | None = None,
        **settings: Any,
    ) -> None:
        """Creates the group, and works for it until `stop` is set. `settings`: `match` or `channels`, and `lease`.

        A message is acknowledged when `handler` returns. Without `on_error` and `on_gap`, errors and gaps are logged.
        """
        _warn_of_patterns(settings.get("channels"))
        options = _WorkOptions(concurrency, timeout, when_full, limit, on_gap, on_error, stop)
        _Worker(self, name, handler, options, settings).run()

    async def consume_async(
        self, name: str, handler: Callable[[Message], object] | Callable[[Message, WorkContext], object], **arguments: Any
    ) -> None:
        """Like `consume`, but `async` handlers run in the caller's event loop. Cancelling it has the effect of `stop`."""
        _warn_of_patterns(arguments.get("channels"))
        options = {key: arguments.pop(key) for key in _WorkOptions.__annotations__ if key in arguments}
        worker = _Worker(self, name, handler, _WorkOptions(**options), arguments, asyncio.get_running_loop())
        ended = asyncio.wrap_future(_in_thread(worker.run))
        try:
            await asyncio.shield(ended)
        except asyncio.CancelledError:
            worker.close()
            await asyncio.shield(ended)
            raise

    def _read(self, reader: _Reader) -> Generator[Message | None, None, None]:
        """Yields messages across connections, and None wherever `subscribe` may return."""
        backoff, failures = _Backoff(len(self._urls)), 0
        while True:
            url, opened = self._urls[0], time.monotonic()
            refusals: list[HalodError] = []
            with closing(self._events(url, reader, refusals.append)) as events:
                if (yield from reader.read(events)):
                    continue
            self._move_on(url)
            if time.monotonic() - opened > _SUSPECT_S:
                backoff = _Backoff(len(self._urls))
            failures += 1
            if failures == len(self._urls) + 1:
                if not reader.has_fixed_start():
                    logging.getLogger("halod").warning("could not subscribe yet; messages may be missed until a node answers")
                yield None
            time.sleep(backoff.after(refusals[0] if refusals else None))

    def _events(self, url: str, reader: _Reader, on_refusal: Callable[[HalodError], object]) -> Generator[_Event, None, None]:
        """The events of one stream. They end if another attempt may succeed."""

        def is_alive() -> bool:
            if len(self._urls) > 1:
                return _is_alive(url)
            # behind a load balancer any node may answer, so the stream is given up whenever some node has failed
            return not (is_open and reader.is_new_failure(_failed_nodes(url)))

        is_open = False
        try:
            if not is_alive():
                return
            query, body = reader.request()
            with self._open(f"{url}/v1/subscribe?{query}", _SILENCE_MAX_S, body, is_read=True) as stream:
                is_open = True
                with closing(_watched(stream, is_alive)) as lines:
                    yield from _parse_events(lines)
        except _BROKEN:
            pass
        except HalodError as error:
            has_expired = is_open and error.code == "unauthorized" and callable(self._key)
            if not (error.retry or has_expired or (error.code == "method-not-allowed" and reader.fall_back())):
                raise
            on_refusal(error)

    def _get(self, path: str) -> Any:
        untried = len(self._urls)
        while True:
            url, untried = self._urls[0], untried - 1
            try:
                # a node answers within 5 s, once the app has allowed the request
                with self._open(url + path, 2 * _SUSPECT_S if untried else _ANSWER_MAX_S, is_read=True) as answer:
                    return _parse(answer.read())
            except (HalodError, *_BROKEN) as error:
                if isinstance(error, HalodError) and not error.retry:
                    raise
                self._move_on(url)
                if untried:
                    continue
                if isinstance(error, HalodError):
                    raise
                raise _unreachable(error) from error

    def _open(
        self, url: str, timeout: float, body: object = None, method: str | None = None, is_read: bool = False
    ) -> HTTPResponse:
        headers = {"Accept": "text/event-stream, application/json", "Content-Type": "application/json"}
        if method == "PUT":
            # a worker does not need its group's lag, which takes long to count
            headers["Prefer"] = "return=minimal"
        key = self._last_key = _clean_key(self._key() if callable(self._key) else self._key)
        if key:
            headers["Authorization"] = f"Bearer {key}"
        # escapes would count towards the limit of a message, so only halves of surrogate pairs get them
        data = None if body is None else json.dumps(body, ensure_ascii=False).encode(errors="backslashreplace")

        def send() -> HTTPResponse:
            return cast(HTTPResponse, urlopen(Request(url, data, headers, method=method), timeout=timeout))

        try:
            return _hedged(send, _HEDGE_S) if is_read and len(self._urls) == 1 else send()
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


@dataclasses.dataclass
class _WorkOptions:
    concurrency: int | None = None
    timeout: float | None = None
    when_full: str | None = None
    limit: int = 100
    on_gap: Callable[[str | None, str], object] | None = None
    on_error: Callable[[Exception, Message | None], object] | None = None
    stop: threading.Event | None = None


class _GroupLink:
    """A worker's HTTP calls. It leaves out what a node of 1.0.0-rc.3 would refuse."""

    def __init__(self, halod: Halod, name: str, report: Callable[[Exception], object]) -> None:
        self._halod, self._path, self._report = halod, f"/v1/groups/{quote(name, safe='')}", report
        self._silences: dict[str, int] = {}

    def call(self, action: str, body: dict[str, Any]) -> Any:
        url, silences = self._halod._urls[0], self._silences.get(action, 0)
        if silences and "wait" in body:
            body = {**body, "wait": 0}
        timeout = body.get("wait", 0) + min(_WORK_ANSWER_S * 2 ** max(0, silences - 2), _FAILOVER_S)
        try:
            with self._halod._open(url + self._path + action, timeout, body, "POST" if action else "PUT") as answer:
                self._silences[action] = 0
                return _parse(answer.read())
        except _BROKEN as error:
            reason = f"no node answers at {url}: {error}"
            if _is_timeout(error):
                self._silences[action] = silences + 1
                reason = f"timeout at {url}: that node, or another that the group needs, is slow or unreachable"
            failure = HalodError("unreachable", reason, retry=True)
        except HalodError as error:
            self._silences[action], failure = 0, error
        if action == "/next" and str(failure).startswith('unknown field "id"'):
            return self.call(action, {"limit": min(body["limit"], body["concurrency"]), "wait": body["wait"]})
        if str(failure).startswith('unknown field "whenFull"'):
            if body["whenFull"] == "drop":
                return self.call(action, {key: value for key, value in body.items() if key != "whenFull"})
            failure = HalodError("not-upgraded", "a node runs a release without when_full; upgrade it")
        if action == "/renew" and failure.code == "not-found" and not str(failure).startswith("there is no group"):
            failure = HalodError("unavailable", f"the node at {url} is too old to renew", retry=True)
        # the address has worked for the group's creation, so a proxy's refusal may pass, such as a 404 during a deployment
        if action and failure.code == "http":
            failure.retry = True
        if failure.retry:
            self._halod._move_on(url)
        raise failure

    def retry(self, action: str, body: dict[str, Any], gives_up: Callable[[], bool]) -> Any:
        """Returns None if it has given up."""
        report_at, backoff, failures = time.monotonic() + _REPORT_AFTER_S, _Backoff(), 0
        has_ended, must_report = threading.Event(), threading.Event()

        def report() -> None:
            must_report.wait(report_at - time.monotonic())
            if not has_ended.is_set():
                self._report(failure)

        try:
            while True:
                try:
                    return self.call(action, body)
                except HalodError as error:
                    if not error.retry:
                        raise
                    failure, failures = error, failures + 1
                if failures == 1:
                    _in_thread(report)
                if failures == _FAILURES_TO_REPORT:
                    must_report.set()
                time.sleep(min(backoff.after(failure), 1))
                if gives_up():
                    return None
        finally:
            has_ended.set()
            must_report.set()


class _Batch:
    """One lease. It is renewed, and its messages are reported as they are settled. The worker's lock guards `outcomes`."""

    def __init__(self, link: _GroupLink, content: Any) -> None:
        self._link, self._lease = link, content["lease"]
        self.receipt, self.messages, self.gaps = content["receipt"], content["messages"], content.get("gaps", [])
        # older nodes neither count attempts nor renew
        self._is_renewable = "attempts" in content
        self.attempts = content.get("attempts", [1] * len(self.messages))
        self.outcomes: dict[str, list[int]] = {"done": [], "failed": [], "returned": []}
        self.loss: HalodError | None = None
        self._renewed_at = time.monotonic()
        self.held_until = self._renewed_at + self._lease
        # the time of the next report is infinite while one is under way
        self._renew_at, self._report_at = self._renewed_at + self._lease / 4, 0.0
        self._reported = 0

    @property
    def settled(self) -> int:
        return sum(map(len, self.outcomes.values()))

    def tick(self, now: float, was_blocked: bool) -> None:
        if was_blocked:
            self.held_until = max(self.held_until, now + self._lease / 4)
        if not self._is_renewable and now > self._renewed_at + 0.9 * self._lease:
            self.loss = HalodError("timeout", "the handler is too slow for its lease, and the nodes are too old to renew it")
        if self.loss or not self._is_renewable:
            return
        if self._reported < self.settled < len(self.messages) and now >= self._report_at:
            self._report_at = math.inf
            _in_thread(self._report, self.settled, {name: list(indexes) for name, indexes in self.outcomes.items()})
        if now >= self._renew_at:
            self._renew_at = now + _RENEWAL_HEDGE_S
            _in_thread(self._renew, now)

    def _renew(self, asked_at: float) -> None:
        try:
            self._link.call("/renew", {"receipt": self.receipt})
            self._renewed_at = max(self._renewed_at, asked_at)
            self.held_until = self._renewed_at + self._lease
        except HalodError as error:
            if error.code in ("lease-lost", "not-found"):
                self.loss = HalodError("lease-lost", error._message)
            if error.code == "timeout":
                self.held_until = self._renewed_at + self._lease + _FAILOVER_S
        finally:
            self._renew_at = max(self._renewed_at + self._lease / 4, time.monotonic() + 0.2)

    def _report(self, settled: int, outcomes: dict[str, list[int]]) -> None:
        """A report has all indexes so far, so that it may be lost."""
        try:
            self._link.call("/renew", {"receipt": self.receipt, **outcomes})
            self._reported, self._report_at = settled, 0
        except HalodError:
            self._report_at = time.monotonic() + 0.2


class _Renewer:
    """A child process that renews leases, because no thread can while a handler holds the global interpreter lock.

    It keeps a batch for the group's lease, which is how long 1.0.0-rc.3 gave a handler. It ends with the worker, so a dead
    worker's jobs still move on after `_LEASE_S`.
    """

    def __init__(self, halod: Halod, name: str, group_lease: float) -> None:
        self._halod, self._name, self._seconds = halod, name, group_lease - _LEASE_S
        self._process: subprocess.Popen[bytes] | None = None
        # in a frozen app or an embedded interpreter, the executable is the app itself
        is_python = os.path.basename(sys.executable or "").lower().startswith(("python", "pypy"))
        if not is_python or hasattr(sys, "frozen"):
            return
        with suppress(OSError, NameError):
            command, pipe = [sys.executable, "-I", "-S", __file__, "renew"], subprocess.PIPE
            self._process = subprocess.Popen(command, bufsize=0, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL)
            if not (self._process.stdout and self._process.stdout.readline()):
                self.close()

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def keep(self, receipt: str) -> None:
        self._send(receipt, self._seconds, self._name, self._halod._urls, self._halod._last_key)

    def release(self, receipt: str) -> None:
        self._send(receipt, 0)

    def close(self) -> None:
        if self._process:
            with self._process:
                self._process.kill()

    def _send(self, *fields: object) -> None:
        if self._process and self._process.stdin and self.is_running:
            with suppress(OSError):
                self._process.stdin.write(json.dumps(fields).encode() + b"\n")

    @staticmethod
    def serve() -> None:
        """The child's program. It ignores the signals after which a worker may still finish its job."""
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_IGN)
        parent = os.getppid()
        leases: dict[str, tuple[float, _GroupLink]] = {}

        def renew() -> None:
            # the pipe outlives the worker if a handler has forked
            while os.getppid() == parent:
                for receipt, (until, link) in leases.copy().items():
                    if time.monotonic() < until + _RENEWER_TICK_S:
                        _in_thread(link.call, "/renew", {"receipt": receipt})
                time.sleep(_RENEWER_TICK_S)
            os._exit(0)

        _in_thread(renew)
        print("ready", flush=True)
        for receipt, seconds, *target in map(json.loads, sys.stdin):
            if seconds:
                name, urls, key = target
                leases[receipt] = time.monotonic() + seconds, _GroupLink(Halod(*urls, key=key), name, lambda _: None)
            else:
                leases.pop(receipt, None)


@dataclasses.dataclass(eq=False)
class _Lane:
    """The messages of one channel in one batch, which one thread runs in order. A lane without messages stands for the batch's gaps."""

    batch: _Batch
    # the indexes of the messages that have not begun
    rest: list[int]
    # the message whose handler is running, until its outcome is settled
    job: tuple[int, WorkContext] | None = None
    # the job is a coroutine that the event loop has not begun
    is_queued: bool = False
    # a message that has timed out stays leased until the lane ends, so that its next try does not run beside this one
    timed_out: int | None = None
    arrived_at: float = dataclasses.field(default_factory=time.monotonic)
    began_at: float = dataclasses.field(default_factory=time.monotonic)


class _Worker:
    """One thread fetches a batch whenever a handler is free, one watches leases and timeouts, and the runners call the handler."""

    def __init__(
        self,
        halod: Halod,
        name: str,
        handler: Callable[..., object],
        options: _WorkOptions,
        settings: dict[str, Any],
        loop: asyncio.AbstractEventLoop | None = None,
    ) -> None:
        is_async = any(map(inspect.iscoroutinefunction, (handler, type(handler).__call__)))
        default = options.limit if is_async else 1
        self._concurrency = default if options.concurrency is None else options.concurrency
        if not all(isinstance(count, int) and count > 0 for count in (options.limit, self._concurrency)):
            raise HalodError("bad-request", "limit and concurrency must be whole numbers above 0")
        if options.timeout is not None and not options.timeout > 0:
            raise HalodError("bad-request", "timeout must be a number of seconds above 0")
        self._halod, self._name, self._options, self._loop = halod, name, options, loop
        self._handler = _with_context(handler)
        self._settings = {**settings, **({"whenFull": options.when_full} if options.when_full else {})}
        self._link = _GroupLink(halod, name, lambda error: self._guarded(self._report, error))
        # the lock guards all below; it is never held during a call to a node or to the app
        self._lock = threading.RLock()
        self._changed, self._has_work = threading.Condition(self._lock), threading.Condition(self._lock)
        self._batches: set[_Batch] = set()
        self._waiting: deque[_Lane] = deque()
        self._running: set[_Lane] = set()
        self._renewer: _Renewer | None = None
        self._runners = 0
        # grows with each lane that ends quickly, so that quick handlers get many channels for one round trip
        self._prefetch = 0
        self._is_closed = False
        self._ended: Future[None] = Future()
        self._fatal: BaseException | None = None

    def run(self) -> None:
        group = self._link.retry("", self._settings, self._is_closing)
        if group is None:
            return
        # a plain handler may use what belongs to the caller's thread, such as a connection to SQLite
        runs_here = self._concurrency == 1 and self._options.timeout is None
        self._runners = int(runs_here)
        if self._concurrency == 1 and not self._settings.get("lease") and group["lease"] > _LEASE_S:
            self._renewer = _Renewer(self._halod, self._name, group["lease"])
        fetching = _in_thread(self._guarded, self._fetch, group)
        _in_thread(self._watch, fetching, self._options.timeout or max(_TIMEOUT_S, group["lease"]))
        self._guarded(self._serve if runs_here else self._ended.result)
        self._ended.result()
        if self._fatal:
            raise self._fatal

    def close(self) -> None:
        self._is_closed = True

    def _is_closing(self) -> bool:
        if (self._options.stop and self._options.stop.is_set()) or (self._loop and self._loop.is_closed()):
            self.close()
        return self._is_closed

    def _guarded(self, call: Callable[..., object], *arguments: Any) -> None:
        """What is not a handler's ordinary failure, such as Ctrl-C or a refusal, ends the worker, and `run` raises it."""
        try:
            call(*arguments)
        except BaseException as error:
            self._fatal = self._fatal or error
            self.close()

    # fetching

    def _fetch(self, group: Any) -> None:
        reads = {key: group[key] for key in ("match", "channels") if key in group}
        lease = self._settings.get("lease") or min(_LEASE_S, group["lease"])
        # an id stays until it has brought a batch, because an earlier call with it may still be waiting at a stalled node
        body = {"id": uuid.uuid4().hex, "limit": self._options.limit, "wait": _WORK_WAIT_S, "lease": lease, **reads}
        while demand := self._wait_for_demand():
            if self._renewer and not self._renewer.is_running:
                body["lease"] = group["lease"]
            content = self._next({**body, "concurrency": demand})
            if content and (content["messages"] or "gaps" in content):
                body["id"] = uuid.uuid4().hex
                batch = _Batch(self._link, content)
                with self._lock:
                    self._batches.add(batch)
                    if self._renewer:
                        self._renewer.keep(batch.receipt)
                    self._add([_Lane(batch, [])] if batch.gaps else _lanes_of(batch))

    def _wait_for_demand(self) -> int:
        """How many channels the next batch should have; 0 once the worker is closing."""
        with self._lock:
            while not self._is_closing():
                free = self._concurrency - len(self._running) - len(self._waiting)
                if free > 0:
                    return free + self._prefetch
                self._changed.wait()
            return 0

    def _next(self, body: dict[str, Any]) -> Any:
        fresh_until = time.monotonic() + body["wait"] + body["lease"] / 2
        try:
            content = self._link.retry("/next", body, self._is_closing)
            # if the process was paused while its batch arrived, another worker may have that by now
            is_stale = content and "attempts" in content and time.monotonic() > fresh_until
            return self._link.retry("/next", body, self._is_closing) if is_stale else content
        except HalodError as error:
            if error.code != "not-found":
                raise
        # the group was deleted, or a cluster without a disk has started again; its handlers should not run beside the new group's
        with self._lock:
            self._changed.wait_for(lambda: not self._running, _SUSPECT_S)
        if self._is_closing() or not self._link.retry("", self._settings, self._is_closing):
            return None
        # as a batch that no node knows, the gap reaches `on_gap` in the same thread as others
        return {"messages": [], "gaps": [{"channel": None, "reason": "reset"}], "receipt": "reset.0", "lease": _LEASE_S}

    def _add(self, lanes: list[_Lane]) -> None:
        self._waiting.extend(lanes)
        self._prefetch = min(self._prefetch, len(lanes))
        while self._runners < min(self._concurrency, len(self._running) + len(self._waiting)):
            self._runners += 1
            _in_thread(self._serve)
        self._has_work.notify(len(lanes))

    # running

    def _serve(self) -> None:
        while True:
            with self._lock:
                while not (self._waiting and len(self._running) < self._concurrency):
                    if self._ended.done():
                        return
                    self._has_work.wait()
                lane = self._waiting.popleft()
                self._running.add(lane)
            self._guarded(self._run_lane if lane.rest else self._run_gaps, lane)
            with self._lock:
                self._return_rest(lane)
                # a runner that was abandoned counts again
                self._runners += lane not in self._running
                self._free(lane)
                is_quick = time.monotonic() - lane.arrived_at < _SLOT_WAIT_S / 2
                self._prefetch = self._prefetch + 1 if is_quick else self._prefetch // 2
                self._changed.notify_all()

    def _run_gaps(self, lane: _Lane) -> None:
        batch, on_gap = lane.batch, self._options.on_gap
        try:
            for gap in batch.gaps:
                text = f"messages of {gap['channel'] or 'its channels'} are missing, for the reason {gap['reason']!r}"
                if on_gap:
                    self._finish(on_gap(gap["channel"], gap["reason"]))
                else:
                    self._report(HalodError("gap", text))
        except BaseException:
            self._forget(batch)
            raise
        with self._lock:
            self._add(_lanes_of(batch))
            self._settle(batch, "done", [])

    def _run_lane(self, lane: _Lane) -> None:
        while True:
            with self._lock:
                if not (lane.rest and self._may_begin(lane, _TURN_S)):
                    return
                index = lane.rest.pop(0)
                message, context = lane.batch.messages[index], WorkContext(lane.batch.attempts[index])
                lane.job, lane.began_at = (index, context), time.monotonic()
            try:
                with _ending_forks():
                    self._finish(self._handler(message, context), lane)
                self._end_job(lane, "done")
            except Exception as error:
                if self._end_job(lane, "failed"):
                    self._report(error, message)
            except BaseException as error:
                # a message that makes each worker exit must use up its tries, but Ctrl-C is not its fault
                self._end_job(lane, "returned" if isinstance(error, KeyboardInterrupt) else "failed")
                raise

    def _finish(self, result: object, lane: _Lane | None = None) -> None:
        """Waits for the work that a callback has only described by returning `result`."""
        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise TypeError("a handler must not be a generator, because nothing would run it")
        if not inspect.isawaitable(result):
            return
        with self._lock:
            self._loop = self._loop or _start_loop(self._ended)
            if lane:
                lane.is_queued = inspect.iscoroutine(result)
        work = self._run_job(result, lane) if lane else result
        error = asyncio.run_coroutine_threadsafe(_outcome_of(work), self._loop).result()
        if error:
            raise error

    async def _run_job(self, work: Awaitable[object], lane: _Lane) -> None:
        """Other handlers may block the event loop before and after this one. That time does not count towards its timeout."""
        loop, task = asyncio.get_running_loop(), cast("asyncio.Task[object]", asyncio.current_task())
        with self._lock:
            lane.is_queued, lane.began_at = False, time.monotonic()
            if not lane.job:
                asyncio.ensure_future(work).cancel()
                return
            _, context = lane.job
            context._can_stop, context._cancel = True, lambda: loop.call_soon_threadsafe(task.cancel)
        with _ending_forks():
            await work
        self._end_job(lane, "done")

    def _may_begin(self, lane: _Lane, within: float) -> bool:
        return not self._is_closing() and not lane.batch.loss and time.monotonic() - lane.arrived_at <= within

    # settling

    def _end_job(self, lane: _Lane, outcome: str) -> bool:
        """Returns False if the job was aborted before."""
        with self._lock:
            job, lane.job = lane.job, None
            if outcome != "done":
                self._return_rest(lane)
            if job and lane.timed_out is None:
                self._settle(lane.batch, outcome, [job[0]])
            return job is not None

    def _free(self, lane: _Lane) -> None:
        if lane in self._running and lane.timed_out is not None:
            self._settle(lane.batch, "failed", [lane.timed_out])
        self._running.discard(lane)

    def _return_rest(self, lane: _Lane) -> None:
        rest, lane.rest = lane.rest, []
        if rest:
            self._settle(lane.batch, "returned", rest)

    def _settle(self, batch: _Batch, outcome: str, indexes: list[int]) -> None:
        batch.outcomes[outcome] += indexes
        if batch.settled == len(batch.messages):
            _in_thread(self._guarded, self._acknowledge, batch)

    def _acknowledge(self, batch: _Batch) -> None:
        body = {"receipt": batch.receipt, "done": batch.outcomes["done"], "failed": batch.outcomes["failed"]}
        answer, until = None, batch.held_until + _FAILOVER_S
        try:
            with suppress(HalodError):
                answer = self._link.retry("/ack", body, lambda: self._is_closing() and time.monotonic() > until)
            if answer is None and not batch.loss:
                self._report(HalodError("timeout", "messages are not acknowledged, and may come again"))
        finally:
            self._forget(batch)

    def _forget(self, batch: _Batch) -> None:
        """Unless it is acknowledged, its lease runs out."""
        with self._lock:
            self._batches.discard(batch)
            if self._renewer:
                self._renewer.release(batch.receipt)

    # watching

    def _watch(self, fetching: Future[object], timeout: float) -> None:
        now = time.monotonic()
        while not self._ended.done():
            time.sleep(_TICK_S)
            with self._lock:
                before, now = now, time.monotonic()
                for batch in self._batches:
                    batch.tick(now, was_blocked=now - before > _TURN_S)
                for lane in list(self._running):
                    self._check(lane, now, timeout)
                if self._is_closing() or len(self._running) == self._concurrency:
                    self._return_waiting()
                if fetching.done() and not (self._batches or self._running):
                    if self._renewer:
                        self._renewer.close()
                    self._ended.set_result(None)
                    self._has_work.notify_all()
                self._changed.notify_all()

    def _return_waiting(self) -> None:
        for lane in list(self._waiting):
            if lane.rest and not self._may_begin(lane, _SLOT_WAIT_S):
                self._waiting.remove(lane)
                self._return_rest(lane)
            elif self._fatal:
                self._waiting.remove(lane)
                self._forget(lane.batch)

    def _check(self, lane: _Lane, now: float, timeout: float) -> None:
        batch = lane.batch
        if not lane.job:
            if now > lane.began_at + timeout + _ABANDON_S:
                self._free(lane)
                self._runners -= 1
                self._add([])
            return
        if not self._may_begin(lane, _TURN_S):
            self._return_rest(lane)
        (index, context), error = lane.job, batch.loss
        if now > lane.began_at + timeout:
            error = HalodError("timeout", f"the handler has taken longer than its timeout of {timeout} s")
        # a handler that cannot be stopped would go on anyway, and its acknowledgement may still count
        elif now > batch.held_until and context._can_stop:
            error = error or HalodError("lease-lost", "no node has renewed the lease in time")
        if error and lane.is_queued:
            self._end_job(lane, "returned")
        elif error:
            if error.code == "timeout" and not batch.loss:
                lane.timed_out = index
            self._end_job(lane, "failed")
            context._signal.set()
            # the app may have closed its event loop
            with suppress(RuntimeError):
                context._cancel()
            _in_thread(self._guarded, self._report, error, batch.messages[index])

    def _report(self, error: Exception, message: Message | None = None) -> None:
        if self._options.on_error:
            self._finish(self._options.on_error(error, message))
        else:
            # the handler may have removed fields
            where = f", message {message.get('id')} of {message.get('channel')}" if message else ""
            logging.getLogger("halod").error("group %s%s: %s", self._name, where, error, exc_info=error if message else None)


@contextmanager
def _ending_forks() -> Iterator[None]:
    """Ends a forked child when it leaves the handler, because it would otherwise settle its parent's job and then hang."""
    pid, status = os.getpid(), 1
    try:
        yield
        status = 0
    except BaseException as error:
        if isinstance(error, SystemExit) and (error.code is None or isinstance(error.code, int)):
            status = error.code or 0
        elif os.getpid() != pid:
            traceback.print_exc()
        raise
    finally:
        if os.getpid() != pid:
            for stream in (sys.stdout, sys.stderr):
                with suppress(Exception):
                    stream.flush()
            os._exit(status)


def _lanes_of(batch: _Batch) -> list[_Lane]:
    channels: dict[str, list[int]] = {}
    for i, message in enumerate(batch.messages):
        channels.setdefault(message["channel"], []).append(i)
    return [_Lane(batch, indexes) for indexes in channels.values()]


def _with_context(handler: Callable[..., object]) -> Callable[[Message, WorkContext], object]:
    with suppress(ValueError, KeyError):
        parameter = inspect.signature(handler, follow_wrapped=False).parameters["context"]
        if parameter.kind == parameter.KEYWORD_ONLY and parameter.default is parameter.empty:
            return lambda message, context: handler(message, context=context)
    return handler if _takes_context(handler) else lambda message, _: handler(message)


def _takes_context(handler: Callable[..., object]) -> bool:
    """Only a handler that needs a second argument gets one, because an optional one may mean something else."""
    try:
        parameters = inspect.signature(handler, follow_wrapped=False).parameters.values()
    except ValueError:
        return False
    # a decorator may supply further arguments itself, so the function inside has to ask for the context by its name or type
    if hasattr(handler, "__wrapped__") and any(p.kind == p.VAR_POSITIONAL for p in parameters):
        inner = list(inspect.signature(handler).parameters.values())
        return any((p.name == "context" and p.default is p.empty) or "WorkContext" in str(p.annotation) for p in inner[1:2])
    return sum(p.kind <= p.POSITIONAL_OR_KEYWORD and p.default is p.empty for p in parameters) == 2


async def _outcome_of(work: Awaitable[object]) -> BaseException | None:
    """Returns what the work raises, because SystemExit would otherwise end the event loop."""
    try:
        await work
    except asyncio.CancelledError:
        return HalodError("aborted", "the handler was cancelled")
    except BaseException as error:
        return error
    return None


def _start_loop(until: Future[None]) -> asyncio.AbstractEventLoop:
    started: Future[asyncio.AbstractEventLoop] = Future()

    async def serve() -> None:
        started.set_result(asyncio.get_running_loop())
        await asyncio.wrap_future(until)

    _in_thread(asyncio.run, serve())
    return started.result()


def _in_thread(call: Callable[..., object], *arguments: Any) -> Future[object]:
    """Unlike those of an executor, the thread does not keep the process from ending."""
    future: Future[object] = Future()

    def run() -> None:
        try:
            future.set_result(call(*arguments))
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=contextvars.copy_context().run, args=[run], daemon=True).start()
    return future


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
        self._failed_nodes: str | None = None

    def has_fixed_start(self) -> bool:
        """Whether a later connection would begin with the same message."""
        starts = self._positions.values() if self._whole is None else [self._whole]
        return all(start == "start" or not _is_word(start) for start in starts)

    def is_new_failure(self, failed_nodes: str | None) -> bool:
        known, self._failed_nodes = self._failed_nodes, failed_nodes
        return failed_nodes not in (None, known)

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

    def read(self, events: Iterable[_Event]) -> Generator[Message | None, None, bool]:
        """Yields None once every channel has its start, and then the messages of one stream.

        Returns True if the stream has to be opened again with the user's own channel.
        """
        held: list[_Event] = []
        # channels that are read from the oldest or the newest few messages, and so miss nothing before the first
        beginning: set[str] = set()
        asked, has_started = self._whole, False
        unconfirmed = set(map(str, self._named)) if asked and _is_word(asked) else set()
        for event in events:
            data = event["data"]
            if event["name"] == "connected" and self._whole is None and self._add_own_channel(data["user"]):
                return True
            if event["name"] == "subscribed":
                unconfirmed.discard(data["channel"])
                start = asked or self._positions[data["channel"]]
                if _is_word(start) and start != "now" and not data["recovered"]:
                    beginning.add(data["channel"])
                if _is_word(start) and self._whole is None:
                    self._positions[data["channel"]] = _BEGINNING if start == "start" else data["position"]
            held.append(event)
            # a message waits until its position can say where every channel is
            if unconfirmed or (self._whole is None and any(map(_is_word, self._positions.values()))):
                continue
            if not has_started:
                has_started = True
                yield None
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


def _primed(steps: Generator[Message | None, None, None]) -> Generator[Message | None, None, None]:
    """Yields None after the first step, and then only messages. An error waits for the loop, where programs catch it."""
    with closing(steps):
        try:
            next(steps)
        except Exception:
            yield None
            raise
        yield None
        yield from filter(None, steps)


def _is_word(after: str) -> bool:
    return after in ("now", "start") or after.startswith("last-")


def _split(position: str) -> dict[str, str]:
    """The position of each channel in that of a subscription with several; empty for any other position."""
    return dict(parse_qsl(position))


def _gap_error(channel: str, reason: str, position: str | None = None) -> HalodError:
    text = f"messages of {channel!r} are missing, for the reason {reason!r}; pass on_gap to continue after such a gap"
    return HalodError("gap", text, position=position)


def _unreachable(cause: Exception) -> HalodError:
    """The error is also an instance of its cause's class, such as URLError, which programs for 1.0.0-rc.3 catch."""
    methods = {"__str__": Exception.__str__, "__reduce__": lambda _: (_unreachable, (cause,))}
    both: Any = type("HalodError", (type(cause), HalodError), methods)
    error = both.__new__(both)
    vars(error).update(vars(cause))
    if isinstance(cause, OSError):
        error.errno, error.strerror = cause.errno, cause.strerror
    HalodError.__init__(error, "unreachable", str(cause), retry=True)
    return cast(HalodError, error)


def _warn_of_unknown(method: str, keywords: Iterable[str], known: set[str]) -> None:
    """It only warns, because earlier releases accepted any keyword, and a newer node may know more of them."""
    for name in sorted(set(keywords) - known):
        text = f"{method}() got an unknown keyword argument {name!r}"
        if name.rstrip("_") in known:
            text += f"; write **{{{name.rstrip('_')!r}: ...}}"
        elif (method, name) == ("publish", "timeout"):
            text += "; use patience"
        warnings.warn(text, stacklevel=3)


def _warn_of_patterns(channels: object) -> None:
    """It only warns, because a channel may have a * in its name."""
    for name in channels if isinstance(channels, (list, tuple)) else ():
        if "*" in str(name):
            warnings.warn(f"{name!r} is read as the name of one channel; for a pattern use consume(match={name!r})", stacklevel=3)


def _check_separate(name: str, arguments: Iterable[object]) -> None:
    if any(isinstance(argument, (list, tuple, set)) for argument in arguments):
        raise TypeError(f"pass the {name} as separate arguments, or unpack them with *{name}")


def _clean_key(key: str | None) -> str:
    """Checks the key here, because the errors of http.client would quote it."""
    text = f"{key or ''}".strip()
    if any(character in "\r\n" or ord(character) > 255 for character in text):
        raise HalodError("unauthorized", "the key has a line break or another character that a header cannot hold")
    return text


def _error_of(body: Any) -> HalodError:
    return HalodError(body["error"]["code"], body["error"]["message"], body["error"]["retry"])


class _Backoff:
    """Seconds to wait before each retry: random, so that clients do not retry together, with a growing maximum."""

    def __init__(self, addresses: int = 1) -> None:
        # while nodes are gone, the waits for up to five addresses share the cap, so that a node that is back is found soon
        self._share = _BACKOFF_CAP_S / min(addresses, 5)
        self._longest = 0.1

    def after(self, error: HalodError | None) -> float:
        """After a refusal the wait may take the whole cap, because the cause may be an overloaded app."""
        self._longest = min(_BACKOFF_CAP_S, 2 * self._longest)
        is_gone = error is None or error.code in ("unreachable", "starting", "draining")
        return random.random() * (min(self._longest, self._share) if is_gone else self._longest)


def _is_alive(url: str) -> bool:
    try:
        with urlopen(f"{url}/v1/subscribe?hello=node", timeout=_SUSPECT_S):
            return True
    except HTTPError as answer:
        with answer:
            return answer.code < 500
    except _BROKEN:
        return False


def _failed_nodes(url: str) -> str | None:
    """A digest that changes when a node fails. None if no node has failed, or if there is no answer."""
    try:
        with _hedged(lambda: urlopen(f"{url}/v1/subscribe?hello=node", timeout=_SUSPECT_S), _HEDGE_S / 2) as answer:
            return cast("str | None", json.load(answer).get("failed"))
    except _BROKEN:
        return None


def _is_timeout(error: Exception) -> bool:
    return isinstance(getattr(error, "reason", error), socket.timeout)


def _hedged(send: Callable[[], HTTPResponse], delay: float) -> HTTPResponse:
    """Sends the request again after each `delay`, until an attempt ends. The answers to the others are closed."""

    def discard(attempt: Future[Any]) -> None:
        answer = attempt.exception() or attempt.result()
        if isinstance(answer, (HTTPResponse, HTTPError)):
            answer.close()

    attempts: list[Future[object]] = []
    try:
        while True:
            attempts.append(_in_thread(send))
            for ended in wait(attempts, delay if len(attempts) <= _HEDGES_MAX else None, FIRST_COMPLETED).done:
                attempts.remove(ended)
                return cast(HTTPResponse, ended.result())
    finally:
        for attempt in attempts:
            attempt.add_done_callback(discard)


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
            name, data = fields.get("event", "message"), _parse(fields["data"])
            if name == "refused":
                raise _error_of(data)
            if name == "close" and data["code"] in (4401, 4403):
                raise HalodError("unauthorized" if data["code"] == 4401 else "forbidden", data["reason"])
            yield _Event(name=name, id=fields.get("id", ""), data=data)
        fields = {}


def _parse(text: str | bytes) -> Any:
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


if __name__ == "__main__" and sys.argv[1:] == ["renew"]:
    _Renewer.serve()
