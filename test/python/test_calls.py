"""Arguments and errors."""

import asyncio
import json
import pickle
import socket
import sys
import threading
from datetime import date
from decimal import Decimal
from unittest.mock import AsyncMock
from urllib.error import URLError
from uuid import UUID

import pytest
from django.core.serializers.json import DjangoJSONEncoder
from halod import Halod, HalodError
from pydantic import BaseModel
from pydantic_core import to_jsonable_python

from running import (
    API_KEY,
    call,
    data,
    raised,
    take,
)


def test_text_in_other_scripts_may_fill_a_message_as_in_javascript(url, client):
    text = "é" * 30_000 + "\ud83d"
    client.publish("a", text)
    assert data(call("GET", f"{url}/v1/history/a")["messages"]) == [text]


def test_the_node_decides_how_large_a_message_may_be(host, connect):
    client, text = connect(host("node", {"messageSize": "1MB"})), "x" * 999_000
    client.publish("a", text)
    assert data([*client.history("a"), next(client.subscribe("a", last=1))]) == [text, text]
    for times in (2, 5):
        assert raised(client.publish, "a", text * times).code == "too-large"


def test_the_limit_applies_to_json_without_spaces(host, connect):
    client, rows = connect(host("node", {})), [0] * 30_000
    client.publish("a", rows)
    assert data(client.history("a")) == [rows]


def test_history_reads_on_where_large_messages_fill_a_page(host, connect):
    client = connect(host("node", {"messageSize": "1MB"}))
    positions = [client.publish("a", [n, "x" * 960_000])["position"] for n in range(9)]
    for query, expected in (
        ({}, range(9)),
        ({"before": positions[8], "limit": 6}, range(2, 8)),
        ({"after": "start", "limit": 8}, range(8)),
        ({"last": 8}, range(1, 9)),
    ):
        assert [n for n, _ in data(client.history("a", **query))] == list(expected)


def test_without_an_answer_history_raises_unreachable_with_its_cause(unused, dead_url, connect, monkeypatch):
    down = raised(connect(dead_url).history, "a")
    unused.listen()
    monkeypatch.setattr("halod._calls.ANSWER_MAX_S", 2)
    paused = raised(connect(dead_url).history, "a")
    for error, kind in (down, URLError), (paused, socket.timeout):
        assert (error.code, error.retry) == ("unreachable", True)
        assert isinstance(error.__cause__, kind) and str(error).endswith("(unreachable)")


@pytest.mark.parametrize(
    ("first", "refusal", "expected"),
    [("timeout", "copies", "timeout"), ("internal", "forbidden", "unknown"), ("starting", "copies", "copies")],
)
def test_a_refusal_is_raised_only_if_no_attempt_may_be_stored(fake_node, connect, first, refusal, expected):
    codes = iter([first])

    def answer(_request):
        code = next(codes, refusal)
        return 503, json.dumps({"error": {"code": code, "message": code, "retry": code != "forbidden"}})

    assert raised(connect(fake_node(answer)).publish, "a", 1, None, 3).code == expected


def test_a_node_that_refuses_the_connection_has_stored_nothing(dead_url, fake_node, connect):
    refusal = json.dumps({"error": {"code": "forbidden", "message": "no", "retry": False}})
    assert raised(connect(dead_url, fake_node(lambda _: (403, refusal))).publish, "a", 1).code == "forbidden"
    assert isinstance(raised(connect(dead_url).publish, "a", 1, None, 0).__cause__, URLError)


def test_an_error_and_a_used_client_can_be_pickled(url):
    error = pickle.loads(pickle.dumps(HalodError("timeout", "late", retry=True)))
    assert (str(error), error.retry) == ("late (timeout)", True)
    with Halod(url) as client:
        client.publish("a", 1)
        assert data(pickle.loads(pickle.dumps(client)).history("a")) == [1]


def test_an_error_can_be_rebuilt_from_its_args_as_celery_does_with_json_results(dead_url):
    for error in HalodError("too-many", "wait (a little)"), raised(Halod(dead_url).history, "a"):
        kind = getattr(sys.modules[type(error).__module__], type(error).__qualname__)
        rebuilt = kind(*json.loads(json.dumps(error.args)))
        assert (type(rebuilt), rebuilt.code, rebuilt.args) == (HalodError, error.code, (str(error),))


def test_json_default_converts_the_data_of_messages_and_streams(url, connect):
    class Order(BaseModel):
        day: date

    values = [date(2020, 1, 2), UUID(int=1), Decimal("1.10")]
    texts = ["2020-01-02", "00000000-0000-0000-0000-000000000001", "1.10"]
    connect(url, json_default=DjangoJSONEncoder().default).publish("a", values)
    client = connect(url, json_default=to_jsonable_python)
    client.publish("a", values)
    with client.writable("a") as stream:
        stream.write(Order(day=values[0]))
    assert data(client.history("a")) == [texts, texts, {"day": texts[0]}, None]
    with pytest.raises(TypeError):
        connect(url).publish("b", values)


@pytest.mark.parametrize("form", ["{host}", "ws://{host}", "http://{host},http://{host}", "http://{host}/a, http://{host}/b", ""])
def test_a_wrong_address_is_not_taken_for_an_outage(url, connect, form):
    wrong = form.format(host=url.removeprefix("http://"))
    client = connect(wrong)

    def write():
        with client.writable("a") as stream:
            stream.write("x")

    for error in (
        raised(client.publish, "a", 1),
        raised(client.history, "a"),
        raised(lambda: next(client.subscribe("a"))),
        raised(write),
        raised(Halod(wrong).consume, "g", print, channels=["a"]),
    ):
        assert (error.code, error.retry) == ("bad-request", False) and "must begin with http://" in str(error)
    with pytest.warns(match="an address is ignored"):
        assert connect(wrong, url).publish("a", 1)["channel"] == "a"


def test_a_call_that_a_proxy_hides_says_which_address_it_needs(fake_node, connect):
    client = connect(fake_node(lambda _: (404, "<h1>Not Found</h1>")))
    assert "use a node's own address" in str(raised(client.refresh, "42"))


def test_an_unknown_keyword_causes_a_warning_in_the_calling_code_and_the_call_still_works(url, recwarn):
    client = Halod(url)
    client.publish("a", 1, as_="bob", timeout=1)
    client.publish("b", 1, key="k", ifAbsent=True, **{"as": "bob"})
    assert data(client.history("a", limit=1, newest=1) + take(1, client.subscribe("a", last=1, timeout=1))) == [1, 1]
    assert [(each.filename, str(each.message)) for each in recwarn if each.category is UserWarning] == [
        (__file__, "publish() got an unknown keyword argument 'as_'; write **{'as': ...}"),
        (__file__, "publish() got an unknown keyword argument 'timeout'; use patience"),
        (__file__, "history() got an unknown keyword argument 'newest'"),
        (__file__, "subscribe() got an unknown keyword argument 'timeout'"),
    ]


def test_a_key_is_stripped_and_no_error_quotes_it(guarded_url, connect):
    key = f"{API_KEY}\r\n"
    for given in (key, lambda: key):
        assert connect(guarded_url, key=given).publish("a", 1)["channel"] == "a"
    for given in (key + key, "\ufeff" + key, "\0" + key):
        error = raised(connect(guarded_url, key=given).history, "a")
        assert error.code == "unauthorized" and API_KEY not in repr(error)


def test_a_pattern_or_a_list_in_place_of_a_name_is_reported_to_the_caller(url):
    client, stop = Halod(url), threading.Event()
    stop.set()
    with pytest.warns(match=r"match='a\*'"):
        client.subscribe("a*")
    with pytest.warns(match=r"match='b\*'"):
        client.consume("b", print, channels=["b*"], stop=stop)
    with pytest.warns(match=r"match='c\*'"):
        asyncio.run(client.consume_async("c", print, channels=["c*"], stop=stop))
    with pytest.raises(TypeError, match=r"\*urls"):
        Halod([url])
    with pytest.raises(TypeError, match=r"\*channels"):
        client.subscribe(["a"])


@pytest.mark.parametrize(
    ("error", "longest"),
    [(ConnectionRefusedError(), 5), (HalodError("starting", "", True), 5), (HalodError("overloaded", "", True), 10)],
)
def test_addresses_share_the_cap_of_the_backoff_while_nodes_are_gone_but_not_after_a_refusal(
    dead_url, monkeypatch, error, longest
):
    client = Halod(f"{dead_url}/a", f"{dead_url}/b")
    sleep, wait = (AsyncMock(side_effect=[None] * 10 + [HalodError("aborted", "")]) for _ in range(2))
    monkeypatch.setattr("random.random", lambda: 1)
    monkeypatch.setattr("halod._blocking.BlockingRuntime.send", AsyncMock(side_effect=error))
    monkeypatch.setattr("halod._blocking.BlockingRuntime.sleep", sleep)
    monkeypatch.setattr("halod._subscription.wait_unless_stopped", wait)
    raised(client.publish, "a", 1)
    raised(next, client.subscribe("a"))
    assert (sleep.call_args.args[0], wait.call_args.args[1]) == (longest, longest)
