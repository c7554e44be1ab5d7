"""The messages of one lease."""

import dataclasses
import math
import time
from typing import Any

from ._blocking import in_thread
from ._errors import HalodError
from ._group_link import FAILOVER_S, GroupLink
from ._types import WorkContext

LEASE_S = 8
# An unanswered renewal is sent again sooner, because its lease is running out.
_RENEWAL_HEDGE_S = 0.5


class Batch:
    """One lease. It is renewed, and its messages are reported as they are settled. The worker's lock guards `outcomes`."""

    def __init__(self, link: GroupLink, content: Any) -> None:
        self._link, self._lease = link, content["lease"]
        self.receipt, self.messages, self.gaps = content["receipt"], content["messages"], content.get("gaps", [])
        self.attempts = content["attempts"]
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
        if self.loss:
            return
        if self._reported < self.settled < len(self.messages) and now >= self._report_at:
            self._report_at = math.inf
            in_thread(self._report, self.settled, {name: list(indexes) for name, indexes in self.outcomes.items()})
        if now >= self._renew_at:
            self._renew_at = now + _RENEWAL_HEDGE_S
            in_thread(self._renew, now)

    def _renew(self, asked_at: float) -> None:
        try:
            self._link.call("/renew", {"receipt": self.receipt})
            self._renewed_at = max(self._renewed_at, asked_at)
            self.held_until = self._renewed_at + self._lease
        except HalodError as error:
            if error.code in ("lease-lost", "not-found"):
                self.loss = HalodError("lease-lost", error._message)
            if error.code == "timeout":
                self.held_until = self._renewed_at + self._lease + FAILOVER_S
        finally:
            self._renew_at = max(self._renewed_at + self._lease / 4, time.monotonic() + 0.2)

    def _report(self, settled: int, outcomes: dict[str, list[int]]) -> None:
        """A report has all indexes so far, so that it may be lost."""
        try:
            self._link.call("/renew", {"receipt": self.receipt, **outcomes})
            self._reported, self._report_at = settled, 0
        except HalodError:
            self._report_at = time.monotonic() + 0.2


@dataclasses.dataclass(eq=False)
class Lane:
    """The messages of one channel in one batch, which one thread runs in order. An empty lane stands for its gaps."""

    batch: Batch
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


def lanes_of(batch: Batch) -> list[Lane]:
    channels: dict[str, list[int]] = {}
    for i, message in enumerate(batch.messages):
        channels.setdefault(message["channel"], []).append(i)
    return [Lane(batch, indexes) for indexes in channels.values()]
