"""Concurrent publishes of `AsyncHalod` share requests, and still succeed or fail one by one."""

import asyncio
import contextvars
import json
import math

from halod import AsyncHalod


def gather(urls, calls, **keywords):
    """Runs the coroutines that `calls` returns for a client. Returns their results, or the codes of their errors."""

    async def run():
        async with AsyncHalod(urls, **keywords) as client:
            outcomes = await asyncio.gather(*calls(client), return_exceptions=True)
        return [getattr(each, "code", each) for each in outcomes]

    return asyncio.run(run())


def recording(requests, refused=()):
    """A fake node's answers. It refuses the first attempts of the messages with the data in `refused`."""

    def result_of(message):
        if message["data"] in refused and "ageMs" not in message:
            return {"error": {"code": "overloaded", "message": "busy", "retry": True}}
        return {"id": message["id"]}

    def answer(request):
        messages = request.body.get("messages", [request.body])
        requests.append((request.headers["Authorization"], messages))
        results = [result_of(message) for message in messages]
        return 200, json.dumps({"results": results} if "messages" in request.body else results[0])

    return answer


def test_concurrent_publishes_share_a_request_and_only_a_refused_one_is_retried(fake_node):
    requests = []
    url = fake_node(recording(requests, refused=[7]))
    results = gather(url, lambda client: [client.publish("a", n, id=f"m{n}") for n in range(100)])
    assert results == [{"id": f"m{n}"} for n in range(100)]
    assert [[message["id"] for message in messages] for _, messages in requests] == [[f"m{n}" for n in range(100)], ["m7"]]


def test_publishes_with_different_keys_do_not_share_a_request(fake_node):
    requests, tenant = [], contextvars.ContextVar("tenant")

    async def publish(client, name):
        tenant.set(name)
        await client.publish("a", name)

    gather(fake_node(recording(requests)), lambda client: [publish(client, name) for name in "abab"], key=tenant.get)
    sent = sorted((key, [message["data"] for message in messages]) for key, messages in requests)
    assert sent == [("Bearer a", ["a", "a"]), ("Bearer b", ["b", "b"])]


def test_a_bad_message_fails_alone(url):
    for bad, outcome in (math.nan, "bad-json"), ("x" * 100_000, "too-large"), ("x" * 300_000, "too-large"):
        first, second, third = gather(url, lambda client, bad=bad: [client.publish("a", data) for data in (1, bad, 3)])
        assert (first["channel"], second, third["channel"]) == ("a", outcome, "a")
    first, second = gather(url, lambda client: [client.publish("a", data) for data in (object(), 2)])
    assert isinstance(first, TypeError) and second.keys() == gather(url, lambda client: [client.publish("a", 1)])[0].keys()


def test_more_publishes_than_fit_into_a_request_are_stored_once_after_a_node_has_failed(dead_url, url):
    async def run():
        async with AsyncHalod(dead_url, url) as client:
            await asyncio.gather(*(client.publish(f"room:{n % 2}", [n, "x" * 1_000]) for n in range(1_200)))
            return [message["data"][0] for room in "01" for message in await client.history(f"room:{room}", limit=1_000)]

    assert sorted(asyncio.run(run())) == list(range(1_200))


def test_cancelling_one_publish_leaves_the_others_of_its_request(url):
    async def run():
        async with AsyncHalod(url) as client:
            tasks = [asyncio.create_task(client.publish("a", n)) for n in range(3)]
            await asyncio.sleep(0)
            tasks[0].cancel()
            return await asyncio.gather(*tasks, return_exceptions=True)

    first, *others = asyncio.run(run())
    assert isinstance(first, asyncio.CancelledError)
    assert [result["channel"] for result in others] == ["a", "a"]
