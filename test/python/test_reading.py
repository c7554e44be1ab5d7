"""Positions, ids and gaps, and how a subscription starts and ends."""

import json
import threading
from unittest.mock import Mock

import pytest
from halod import Halod

from running import API_KEY, SECRET, background, call, data, raised, readers, take, token_of, until


def test_any_position_resumes_all_channels_with_the_own_one_of_a_token(host, connect):
    urls = host("cluster", 3, {"apiKey": API_KEY, "tokenSecret": SECRET})
    app, worker = connect(*urls, key=API_KEY), connect(*urls, key=token_of("worker"))

    def check(client, named, channels, **start):
        for channel in channels:
            app.publish(channel, "old")
        got = take(len(channels), client.subscribe(*named, **start))
        for channel in channels:
            app.publish(channel, "new")
        for count in (1, len(got)):
            rest = take(2 * len(channels) - count, client.subscribe(*named, after=got[count - 1]["position"]))
            for channel in channels:
                assert data(m for m in got[:count] + rest if m["channel"] == channel) == ["old", "new"]
        return got[-1]

    many = [f"a&b={n} ü" for n in range(40)]
    check(app, many, many, last=1)
    last = check(worker, ["c"], ["c", "@worker"], after="start")
    assert data(worker.history(last["channel"], after=last["position"])) == ["new"]
    app.publish("added", "first")
    assert sorted(data(take(3, worker.subscribe("c", "added", after=last["position"])))) == ["first", "new", "new"]


def test_the_positions_of_a_publish_and_of_a_poll_are_starts_too(url, client):
    published = client.publish("a", 1)["position"]
    polled = call("GET", f"{url}/v1/poll?channel=a&channel=b&wait=0")["position"]
    for n in (2, 3):
        client.publish("a", n)
    assert data(take(2, client.subscribe("a", after=published, user="ann"))) == [2, 3]
    first = next(client.subscribe("a", "b", after=polled))
    assert data([first, next(client.subscribe("a", "b", after=first["position"]))]) == [2, 3]
    assert raised(next, client.subscribe("a", "b", after=published)).code == "gap"
    assert raised(next, client.subscribe("a", after="nonsense")).code == "bad-position"


def test_an_id_is_new_in_another_channel_from_another_user_and_after_a_clearing(url, client):
    messages = client.subscribe("a", "b", after="start")

    def check(channel, text, **fields):
        client.publish(channel, text, id="1", **fields)
        assert next(messages)["data"] == text

    check("a", "first")
    check("b", "other channel")
    check("a", "other user", **{"as": "ann"})
    call("DELETE", f"{url}/v1/history/a")
    assert next(messages)["data"] is None
    check("a", "again")
    check("a", "typing", keep=False)


def test_a_message_that_two_nodes_stored_comes_once_but_its_id_is_free_later_and_after_a_gap(fake_node, connect):
    def message(text, at):
        return f"data: {json.dumps({'id': '1', 'channel': 'a', 'data': text, 'time': at, 'position': '1~'})}\n\n"

    gap = 'event: gap\ndata: {"channel":"a","reason":"size","position":"1~"}\n\n'
    after_gap = message("an earlier attempt", 199_000) + message("after the gap", 200_001)
    # each stream breaks, the first one within an event
    streams = [
        message("first", 0) + message("cut", 200_000)[:-1],
        message("repeated", 9_000) + message("much later", 200_000) + gap + after_gap,
    ]
    gaps = []
    messages = connect(fake_node(lambda _: (200, streams.pop(0)))).subscribe("a", after="1~", on_gap=lambda *g: gaps.append(g))
    assert data(take(3, messages)) == ["first", "much later", "after the gap"]
    assert gaps == [("a", "size")]


def test_a_gap_is_raised_or_passed_to_on_gap_unless_it_only_precedes_the_oldest_message(host, connect):
    client, gaps = connect(host("node", {"history": 2})), []
    client.publish("other", 0)
    seen = next(client.subscribe("a", "other", after="start"))["position"]
    for n in range(5):
        client.publish("a", n)
    for start in ({"after": "start"}, {"last": 50}, {"last": 50, "presence": 1}):
        assert data(take(2, client.subscribe("a", **start))) == [3, 4]
    assert data(client.history("a", after="start")) == [3, 4]
    gap = raised(next, client.subscribe("a", "other", after=seen))
    assert gap.code == "gap"
    assert data(take(2, client.subscribe("a", "other", after=gap.position))) == [3, 4]
    assert data(take(2, client.subscribe("a", "other", after=seen, on_gap=lambda *gap: gaps.append(gap)))) == [3, 4]
    assert gaps == [("a", "size")]
    assert raised(client.history, "a", after=seen).code == "gap"
    with pytest.raises(OSError, match="^the handler has failed$"):
        next(client.subscribe("a", after="start", on_gap=Mock(side_effect=OSError("the handler has failed"))))


def test_a_reader_asks_for_a_new_token_when_revoked_and_ends_when_disconnected(guarded_url, connect):
    app, token = connect(guarded_url, api_key=API_KEY), token_of("ann", jti="first")
    messages = connect(guarded_url, key=lambda: token).subscribe("a", after="start")
    app.publish("a", 1)
    assert next(messages)["data"] == 1
    token = token_of("ann", jti="second")
    call("POST", f"{guarded_url}/v1/revoke", {"id": "first"}, API_KEY)
    app.publish("a", 2)
    assert next(messages)["data"] == 2
    assert app.refresh("ann") == {"nodes": 1, "missing": 0}
    assert app.reauthenticate("ann") == {"nodes": 1, "missing": 0}
    call("POST", f"{guarded_url}/v1/disconnect", {"user": "ann"}, API_KEY)
    assert raised(next, messages).code == "forbidden"


def test_a_subscription_starts_at_the_call_and_raises_its_errors_in_the_loop(url):
    client = Halod(url)
    for options in ({}, {"last": 1}, {"presence": 1, "user": "ann"}):
        channel = f"room:{len(options)}"
        messages = client.subscribe("other", channel, **options)
        for n in (1, 2):
            client.publish(channel, n)
        assert data(take(2, messages)) == [1, 2]
        messages.close()
    assert raised(next, client.subscribe("")).code == "bad-channel"


def test_subscribe_returns_if_no_node_answers_and_warns_if_messages_may_be_missed(dead_url, caplog):
    for after in ("now", "start"):
        Halod(dead_url).subscribe("a", after=after)
        assert caplog.messages.count("could not subscribe yet; messages may be missed until a node answers") == 1


def test_stop_ends_a_subscription_whose_node_is_quiet_gone_or_silent(url, unused, dead_url, connect, caplog):
    caplog.set_level("INFO", "halod")

    def check(address, is_waiting):
        stop, results = threading.Event(), []
        background(lambda: results.append(list(connect(address).subscribe("quiet", stop=stop))))
        until(is_waiting)
        stop.set()
        # sooner than a request times out
        assert until(lambda: results, 20) == [[]]

    check(url, lambda: readers(url))
    until(lambda: not readers(url))
    check(dead_url, lambda: f"failed at {dead_url}" in caplog.text)
    unused.listen()
    check(dead_url, lambda: f"no answer yet from {dead_url}" in caplog.text)
