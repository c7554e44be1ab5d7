"""The worker of both clients. It runs in threads, so that a blocked event loop loses no lease."""

import asyncio
import dataclasses
import functools
import inspect
import threading
import time
import uuid
from collections import deque
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, cast

from ._batch import LEASE_S, Batch, Lane, lanes_of
from ._blocking import in_thread
from ._errors import HalodError
from ._group_link import FAILOVER_S, GroupLink
from ._handlers import ending_forks, outcome_of, start_loop, with_context
from ._job_contexts import JobContexts
from ._nodes import SUSPECT_S, Nodes
from ._renewer import Renewer
from ._retries import logger
from ._types import Message, WorkContext

# A worker waits this long for messages, and so notices within this time that it should stop.
_WORK_WAIT_S = 2
_TIMEOUT_S = 600
# A worker checks its leases and handlers this often.
_TICK_S = 0.02
# A channel's messages wait this long for a handler, and then they go back to the group.
_SLOT_WAIT_S = 0.05
# A handler begins messages of one channel for this long, and then it is another channel's turn.
_TURN_S = 0.5
# A handler that ignores its timeout counts towards the concurrency for this much longer.
_ABANDON_S = 10


@dataclasses.dataclass
class WorkOptions:
    concurrency: int | None = None
    timeout: float | None = None
    when_full: str | None = None
    limit: int = 100
    on_gap: Callable[[str | None, str], object] | None = None
    on_error: Callable[[Exception, Message | None], object] | None = None
    stop: threading.Event | asyncio.Event | None = None


class Worker:
    """One thread fetches a batch whenever a handler is free, one watches leases and timeouts, and runners call the handler."""

    def __init__(
        self,
        nodes: Nodes,
        name: str,
        handler: Callable[..., object],
        options: WorkOptions,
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
        self._nodes, self._name, self._options, self._loop = nodes, name, options, loop
        self._handler = with_context(handler)
        self._contexts = JobContexts(is_parallel=self._concurrency > 1)
        self._settings = {**settings, **({"whenFull": options.when_full} if options.when_full else {})}
        self._link = GroupLink(nodes, name, lambda error: self._guarded(self._report, error))
        # the lock guards all below; it is never held during a call to a node or to the app
        self._lock = threading.RLock()
        self._changed, self._has_work = threading.Condition(self._lock), threading.Condition(self._lock)
        self._batches: set[Batch] = set()
        self._waiting: deque[Lane] = deque()
        self._running: set[Lane] = set()
        self._renewer: Renewer | None = None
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
        if self._concurrency == 1 and not self._settings.get("lease") and group["lease"] > LEASE_S:
            self._renewer = Renewer(self._nodes, self._name, group["lease"])
        fetching = in_thread(self._guarded, self._fetch, group)
        in_thread(self._watch, fetching, self._options.timeout or max(_TIMEOUT_S, group["lease"]))
        self._guarded(self._serve if runs_here else self._ended.result)
        self._ended.result()
        if self._fatal:
            raise self._fatal

    async def run_until_cancelled(self) -> None:
        ended = asyncio.wrap_future(in_thread(self.run))
        try:
            await asyncio.shield(ended)
        except asyncio.CancelledError:
            self.close()
            await asyncio.shield(ended)
            raise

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
        lease = self._settings.get("lease") or min(LEASE_S, group["lease"])
        # an id stays until it has brought a batch, because an earlier call with it may still be waiting at a stalled node
        body = {"id": uuid.uuid4().hex, "limit": self._options.limit, "wait": _WORK_WAIT_S, "lease": lease, **reads}
        while demand := self._wait_for_demand():
            if self._renewer and not self._renewer.is_running:
                body["lease"] = group["lease"]
            content = self._next({**body, "concurrency": demand})
            if content and (content["messages"] or "gaps" in content):
                body["id"] = uuid.uuid4().hex
                batch = Batch(self._link, content)
                with self._lock:
                    self._batches.add(batch)
                    if self._renewer:
                        self._renewer.keep(batch.receipt)
                    self._add([Lane(batch, [])] if batch.gaps else lanes_of(batch))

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
        if self._is_closing() or not self._link.retry("", self._settings, self._is_closing):
            return None
        with self._lock:
            self._changed.wait_for(lambda: not self._running, SUSPECT_S)
        # as a batch that no node knows, the gap reaches `on_gap` in the same thread as others
        gaps = [{"channel": None, "reason": "reset"}]
        return {"messages": [], "attempts": [], "gaps": gaps, "receipt": "reset.0", "lease": LEASE_S}

    def _add(self, lanes: list[Lane]) -> None:
        self._waiting.extend(lanes)
        self._prefetch = min(self._prefetch, len(lanes))
        while self._runners < min(self._concurrency, len(self._running) + len(self._waiting)):
            self._runners += 1
            in_thread(self._serve)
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

    def _run_gaps(self, lane: Lane) -> None:
        batch, on_gap = lane.batch, self._options.on_gap
        try:
            for gap in batch.gaps:
                text = f"messages of {gap['channel'] or 'its channels'} are missing, for the reason {gap['reason']!r}"
                if on_gap:
                    self._call_back(on_gap, gap["channel"], gap["reason"])
                else:
                    self._report(HalodError("gap", text))
        except BaseException:
            self._forget(batch)
            raise
        with self._lock:
            self._add(lanes_of(batch))
            self._settle(batch, "done", [])

    def _run_lane(self, lane: Lane) -> None:
        while True:
            with self._lock:
                if not (lane.rest and self._may_begin(lane, _TURN_S)):
                    return
                index = lane.rest.pop(0)
                message, context = lane.batch.messages[index], WorkContext(lane.batch.attempts[index])
                lane.job, lane.began_at = (index, context), time.monotonic()
            self._run_handler(lane, message, context)

    def _run_handler(self, lane: Lane, message: Message, context: WorkContext) -> None:
        def handle() -> None:
            with ending_forks():
                self._finish(self._handler(message, context), lane)

        in_job = self._contexts.create()
        try:
            in_job(handle)
            self._end_job(lane, "done")
        except Exception as error:
            if self._end_job(lane, "failed"):
                in_job(functools.partial(self._report_here, error, message))
        except BaseException as error:
            # a message that makes each worker exit must use up its tries, but Ctrl-C is not its fault
            self._end_job(lane, "returned" if isinstance(error, KeyboardInterrupt) else "failed")
            raise

    def _call_back(self, callback: Callable[..., object], *arguments: object) -> None:
        self._contexts.create()(lambda: self._finish(callback(*arguments)))

    def _finish(self, result: object, lane: Lane | None = None) -> None:
        """Waits for the work that a callback has only described by returning `result`."""
        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise TypeError("a handler must not be a generator, because nothing would run it")
        if not inspect.isawaitable(result):
            return
        with self._lock:
            self._loop = self._loop or start_loop(self._ended)
            if lane:
                lane.is_queued = inspect.iscoroutine(result)
        work = self._run_job(result, lane) if lane else result
        error = asyncio.run_coroutine_threadsafe(outcome_of(work), self._loop).result()
        if error:
            raise error

    async def _run_job(self, work: Awaitable[object], lane: Lane) -> None:
        """Other handlers may block the event loop before and after this one. That time does not count towards its timeout."""
        loop, task = asyncio.get_running_loop(), cast("asyncio.Task[object]", asyncio.current_task())
        with self._lock:
            lane.is_queued, lane.began_at = False, time.monotonic()
            if not lane.job:
                asyncio.ensure_future(work).cancel()
                return
            _, context = lane.job
            context._can_stop, context._cancel = True, lambda: loop.call_soon_threadsafe(task.cancel)
        with ending_forks():
            await work
        self._end_job(lane, "done")

    def _may_begin(self, lane: Lane, within: float) -> bool:
        return not self._is_closing() and not lane.batch.loss and time.monotonic() - lane.arrived_at <= within

    # settling

    def _end_job(self, lane: Lane, outcome: str) -> bool:
        """Returns False if the job was aborted before."""
        with self._lock:
            job, lane.job = lane.job, None
            if outcome != "done":
                self._return_rest(lane)
            if job and lane.timed_out is None:
                self._settle(lane.batch, outcome, [job[0]])
            return job is not None

    def _free(self, lane: Lane) -> None:
        if lane in self._running and lane.timed_out is not None:
            self._settle(lane.batch, "failed", [lane.timed_out])
        self._running.discard(lane)

    def _return_rest(self, lane: Lane) -> None:
        rest, lane.rest = lane.rest, []
        if rest:
            self._settle(lane.batch, "returned", rest)

    def _settle(self, batch: Batch, outcome: str, indexes: list[int]) -> None:
        batch.outcomes[outcome] += indexes
        if batch.settled == len(batch.messages):
            in_thread(self._guarded, self._acknowledge, batch)

    def _acknowledge(self, batch: Batch) -> None:
        body = {"receipt": batch.receipt, "done": batch.outcomes["done"], "failed": batch.outcomes["failed"]}
        answer, until = None, batch.held_until + FAILOVER_S
        try:
            with suppress(HalodError):
                answer = self._link.retry("/ack", body, lambda: self._is_closing() and time.monotonic() > until)
            if answer is None and not batch.loss:
                self._report(HalodError("timeout", "messages are not acknowledged, and may come again"))
        finally:
            self._forget(batch)

    def _forget(self, batch: Batch) -> None:
        """Unless it is acknowledged, its lease runs out."""
        with self._lock:
            self._batches.discard(batch)
            if self._renewer:
                self._renewer.release(batch.receipt)

    # watching

    def _watch(self, fetching: Future[None], timeout: float) -> None:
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

    def _check(self, lane: Lane, now: float, timeout: float) -> None:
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
            in_thread(self._guarded, self._report, error, batch.messages[index])

    def _report(self, error: Exception, message: Message | None = None) -> None:
        self._call_back(self._report_here, error, message)

    def _report_here(self, error: Exception, message: Message | None) -> None:
        if self._options.on_error:
            self._finish(self._options.on_error(error, message))
        else:
            # the handler may have removed fields
            where = f", message {message.get('id')} of {message.get('channel')}" if message else ""
            logger.error("group %s%s: %s", self._name, where, error, exc_info=error if message else None)
