"""Streams, with both clients."""

import functools
import json

import pytest
from halod import Halod, HalodError

from running import API_KEY, data, token_of, until


def test_chunks_of_any_size_arrive_in_order_although_a_node_is_gone(url, dead_url, connect):
    client, texts, part = connect(dead_url, url), [*map(str, range(500)), "😀" * 100_000], {"n": 1}
    with client.writable("answer", user="bot") as answer:
        for chunk in [*texts, part, b"\xff", *range(100)]:
            answer.write(chunk)
        part["n"] = 2
    messages = client.history("answer", limit=1000)
    assert "".join(data(messages[:-103])) == "".join(texts)
    assert len(messages[:-103]) < len(texts)
    assert data(messages[-103:]) == [{"n": 1}, "/w==", *range(100), None]
    assert (messages[-102]["encoding"], messages[-1]["end"], messages[0]["user"]) == ("base64", True, "bot")
    with pytest.raises(ValueError, match="closed"):
        answer.write("late")


def test_a_long_stream_keeps_its_start(client):
    # unlike texts, numbers are not joined
    with client.writable("answer") as answer:
        for number in range(1_100):
            answer.write(number)
    assert data(client.history("answer", after="start", limit=2)) == [0, 1]


def test_an_exception_or_a_refused_chunk_fails_the_stream(client):
    with pytest.raises(OSError, match="no model"), client.writable("a") as answer:
        answer.write("Hello")
        raise OSError("no model")
    stored = [(m["data"], m.get("end")) for m in client.history("a")]
    assert stored == [("Hello", None), ("the stream has failed", "error")]
    with pytest.raises(HalodError, match="too-large"), client.writable("b") as answer:
        answer.write(["x" * 70_000])
    assert [m.get("end") for m in client.history("b")] == ["error"]


def test_a_stop_raises_ended_and_so_does_a_used_channel(guarded_url, connect, caplog):
    client = connect(guarded_url, api_key=API_KEY)
    for channel, chunk in ("busy", "more"), ("idle", ""):
        with pytest.raises(HalodError, match=r"\(ended\)"), client.writable(channel) as answer:
            Halod(guarded_url, key=token_of("ann")).publish(channel, "stopped", end="error")
            # an empty chunk is not sent, so only a heartbeat can notice the stop
            until(functools.partial(answer.write, chunk))
    with pytest.raises(HalodError, match=r"\(ended\)"), client.writable("busy") as answer:
        answer.write("again")
    assert "use a new channel" in caplog.text


def test_a_stream_that_the_nodes_gave_up_is_not_taken_for_a_stopped_one(fake_node, connect):
    methods = []

    def respond(request):
        methods.append(request.command)
        error = {"code": "ended" if request.command == "POST" else "aborted", "message": "", "retry": False}
        return (409, json.dumps({"error": error})) if "POST" in methods else (200, "{}")

    with pytest.raises(HalodError, match="aborted"), connect(fake_node(respond)).writable("a") as answer:
        answer.write("Hello")
    assert "DELETE" in methods
