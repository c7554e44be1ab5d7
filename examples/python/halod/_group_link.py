"""A worker's requests, with their retries."""

import threading
import time
from collections.abc import Callable
from typing import Any
from urllib.parse import quote

from ._blocking import complete, in_thread
from ._errors import BROKEN, HalodError, is_timeout
from ._nodes import Nodes
from ._retries import Backoff, logger

# A worker leaves a node that is this late with an answer. From the third silence in a row, the time doubles.
_WORK_ANSWER_S = 2
# While a job's owner is silent, its leases do not run out. Another node takes over within this time.
FAILOVER_S = 10
# A node counts `lookback` from a request's arrival, so a worker that recreates its group adds this much for the way.
_TRANSIT_S = 2
# A call is reported once it has failed this often or for this long. Less is normal when a node leaves.
_FAILURES_TO_REPORT = 5
_REPORT_AFTER_S = 8


class GroupLink:
    """A worker's HTTP calls."""

    def __init__(self, nodes: Nodes, name: str, report: Callable[[Exception], object]) -> None:
        self._nodes, self._path, self._report = nodes, f"/v1/groups/{quote(name, safe='')}", report
        self._silences: dict[str, int] = {}
        # the id of the last call for a batch, unless that has come back empty
        self._id_in_doubt = ""
        # a new group begins at this time: the start of the worker, or before the last call that found the group
        self._new_group_begins_at = time.monotonic()

    def call(self, action: str, body: dict[str, Any]) -> Any:
        url, silences = self._nodes.urls[0], self._silences.get(action, 0)
        if silences and "wait" in body:
            body = {**body, "wait": 0}
        timeout = body.get("wait", 0) + min(_WORK_ANSWER_S * 2 ** max(0, silences - 2), FAILOVER_S)
        began_at, fields, headers = time.monotonic(), body, {}
        if not action:
            fields = {**body, "lookback": began_at - self._new_group_begins_at}
            # a worker does not need its group's lag, which takes long to count
            headers["Prefer"] = "return=minimal"
        elif action == "/next" and body["id"] != self._id_in_doubt:
            # the node need not look for the batch of an earlier call
            headers["Halod-First-Try"], self._id_in_doubt = "1", body["id"]
        try:
            method = "POST" if action else "PUT"
            answer = complete(self._nodes.call(method, url + self._path + action, timeout, fields, headers=headers))
            if action == "/next" and "attempts" not in answer:
                self._id_in_doubt = ""
            self._silences[action] = 0
            if action in ("", "/next"):
                self._new_group_begins_at = began_at - _TRANSIT_S
            return answer
        except BROKEN as error:
            reason = f"no node answers at {url}: {error}"
            if is_timeout(error):
                self._silences[action] = silences + 1
                reason = f"timeout at {url}: that node, or another that the group needs, is slow or unreachable"
            failure = HalodError("unreachable", reason, retry=True)
        except HalodError as error:
            self._silences[action], failure = 0, error
        # the address has worked for the group's creation, so a proxy's refusal may pass, such as a 404 during a deployment
        if action and failure.code == "http":
            failure.retry = True
        if failure.retry:
            self._nodes.move_on(url)
            logger.info("%s failed at %s: %s", self._path + action, url, failure)
        raise failure

    def retry(self, action: str, body: dict[str, Any], gives_up: Callable[[], bool]) -> Any:
        """Returns None if it has given up."""
        report_at, backoff, failures = time.monotonic() + _REPORT_AFTER_S, Backoff(), 0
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
                    in_thread(report)
                if failures == _FAILURES_TO_REPORT:
                    must_report.set()
                time.sleep(min(backoff.after(failure), 1))
                if gives_up():
                    return None
        finally:
            has_ended.set()
            must_report.set()
