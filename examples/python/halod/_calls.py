"""The calls that have one answer, with their retries."""

import time
import uuid
from collections.abc import Awaitable, Callable
from typing import Any, Literal, cast
from urllib.parse import quote, urlencode

from ._errors import BROKEN, HalodError, gap_error, is_timeout, was_never_sent
from ._nodes import HEDGE_S, SUSPECT_S, Nodes, body_of
from ._reader import is_word, split_position
from ._retries import Backoff, RetryLog
from ._runtime import T
from ._types import Message, Published, Refreshed
from ._wire import parse_json

# A node answers a publish within 20 s, including the time for the app's hook.
ANSWER_MAX_S = 20
# A node ends a page of history within one message of 4 MiB, so a page below this size was not cut short.
_LARGE_PAGE_BYTES = 3_000_000
_HISTORY_DEFAULT, _HISTORY_MAX = 100, 1_000
# These say that their own attempt has stored nothing, but the node has not looked for an earlier one (docs/client-rules.md).
_TEMPORARY_REFUSALS = ("copies", "draining", "order", "overloaded", "starting", "too-many", "unavailable")
_REFUSALS_OF_ONE_ATTEMPT = (*_TEMPORARY_REFUSALS, "forbidden", "unauthorized")


async def publish_message(
    nodes: Nodes, fields: dict[str, Any], patience: float, call: Callable[..., Awaitable[Any]] | None = None
) -> Published:
    """`call` makes each attempt in place of `nodes.call`."""
    body = {**fields, "id": fields.get("id") or str(uuid.uuid4())}
    began, timeout = time.monotonic(), SUSPECT_S
    backoff, log = Backoff(len(nodes.urls)), RetryLog("a publish", len(nodes.urls))
    # a single URL may be a load balancer with one silent node, which quick retries get past
    quick_retries = 2 if len(nodes.urls) == 1 and body.get("keep") is not False else 0
    may_be_stored = False
    while True:
        url = nodes.urls[0]
        try:
            return cast(Published, await (call or nodes.call)("POST", f"{url}/v1/publish", timeout, body))
        except BROKEN as error:
            failure = HalodError("unreachable", str(error), retry=True)
            failure.__cause__ = error
            may_be_stored |= not was_never_sent(error)
            if quick_retries and is_timeout(error):
                timeout, quick_retries = HEDGE_S, quick_retries - 1
            else:
                timeout = min(2 * max(timeout, SUSPECT_S), ANSWER_MAX_S)
        except HalodError as error:
            failure = error
            may_be_stored |= error.retry and error.code not in _TEMPORARY_REFUSALS
        if not failure.retry:
            raise _final_error(failure, may_be_stored)
        nodes.move_on(url)
        delay = backoff.after(failure)
        if time.monotonic() + delay > began + patience:
            raise _final_error(failure, may_be_stored)
        log.add(url, failure)
        await nodes.runtime.sleep(delay)
        # with its age, a retry does not bring back a message that was deleted meanwhile
        body["ageMs"] = round(1000 * (time.monotonic() - began))


def _final_error(failure: HalodError, may_be_stored: bool) -> HalodError:
    """A refusal tells the app that the message is not stored, which must then hold for all attempts."""
    if not (may_be_stored and failure.code in _REFUSALS_OF_ONE_ATTEMPT):
        return failure
    text = f"an earlier attempt may be stored, but the last one failed: {failure}"
    return HalodError("timeout" if failure.retry else "unknown", text, failure.retry)


async def read_history(
    nodes: Nodes, channel: str, on_gap: Callable[[str, str], object] | None, query: dict[str, Any]
) -> list[Message]:
    query = {name: value for name, value in query.items() if value is not None}
    for name in {"after", "before"} & query.keys():
        query[name] = split_position(query[name]).get(channel, query[name])
    is_forward = bool(query.get("after")) or "last" in query
    messages: list[Message] = []

    async def ask(url: str, is_last: bool) -> tuple[Any, int]:
        target = f"{url}/v1/history/{quote(channel, safe='')}?{urlencode(query)}"
        # a node answers within 5 s, once the app has allowed the request
        request = await nodes.request("GET", target, ANSWER_MAX_S if is_last else 2 * SUSPECT_S)
        body = await body_of(await nodes.open(request, HEDGE_S))
        return parse_json(body), len(body)

    while True:
        page, size = await try_each_node(nodes, "reading history", ask)
        if page["gap"] and on_gap:
            await nodes.runtime.result_of(on_gap(channel, "unknown"))
        elif page["gap"] and not is_word(query.get("after", "now")):
            raise gap_error(channel, "unknown")
        messages = [*messages, *page["messages"]] if is_forward else [*page["messages"], *messages]
        query["limit"] = min(int(query.get("limit", _HISTORY_DEFAULT)), _HISTORY_MAX) - len(page["messages"])
        if size < _LARGE_PAGE_BYTES or query["limit"] <= 0:
            return messages
        query.pop("last", None)
        query.update({"after": page["position"]} if is_forward else {"before": messages[0]["position"]})


async def ask_app_again(nodes: Nodes, call: Literal["refresh", "reauthenticate"], user: str) -> Refreshed:
    async def ask(url: str, _is_last: bool) -> Refreshed:
        return cast(Refreshed, await nodes.call("POST", f"{url}/v1/{call}", ANSWER_MAX_S, {"user": user}))

    return await try_each_node(nodes, f"a call of {call}", ask)


async def try_each_node(nodes: Nodes, what: str, ask: Callable[[str, bool], Awaitable[T]]) -> T:
    """`ask` gets an address, and whether it is the last."""
    untried, log = len(nodes.urls), RetryLog(what, len(nodes.urls))
    while True:
        url, untried = nodes.urls[0], untried - 1
        try:
            return await ask(url, not untried)
        except (HalodError, *BROKEN) as error:
            if isinstance(error, HalodError) and not error.retry:
                raise
            nodes.move_on(url)
            if untried:
                log.add(url, error)
            elif isinstance(error, HalodError):
                raise
            else:
                raise HalodError("unreachable", str(error), retry=True) from error
