"""What only `AsyncHalod` does."""

import asyncio
from contextlib import suppress
from unittest.mock import AsyncMock

import anyio
import pytest
from halod import AsyncHalod

from running import (
    API_KEY,
    call,
    readers,
    until,
)


def test_a_subscription_ends_when_it_is_cancelled_or_left_and_with_its_client(url):
    async def until_readers(count):
        await asyncio.to_thread(until, lambda: readers(url) == count)

    async def main():
        async with AsyncHalod([url]) as client:
            async with client.subscribe("quiet") as messages:
                await client.publish("quiet", 1)
                assert (await messages.__anext__())["data"] == 1
                with pytest.raises(asyncio.TimeoutError):
                    await asyncio.wait_for(messages.__anext__(), 0.1)
                await until_readers(0)
                await client.publish("quiet", 2)
                assert (await messages.__anext__())["data"] == 2
            async for _ in client.subscribe("quiet", last=1):
                break
            await until_readers(0)
            waiting = asyncio.create_task(client.subscribe("quiet").__anext__())
            await until_readers(1)
        with pytest.raises(StopAsyncIteration):
            await waiting
        await until_readers(0)
        assert asyncio.all_tasks() == {asyncio.current_task()}

    asyncio.run(main())


async def impatiently(attempt):
    for _ in range(60):
        with suppress(asyncio.TimeoutError):
            return await asyncio.wait_for(attempt(), 1)
    pytest.fail("every attempt timed out")


def test_calls_with_a_short_timeout_get_past_a_silent_node(url, unused, dead_url):
    async def main():
        unused.listen()
        async with AsyncHalod(dead_url, url) as a, AsyncHalod(dead_url, url) as b, AsyncHalod(dead_url, url) as c:
            attempts = lambda: a.publish("a", 1), lambda: b.history("a"), c.subscribe("a", after="start").__anext__
            await asyncio.gather(*map(impatiently, attempts))

    asyncio.run(main())


def test_a_connection_outlasts_the_timeout_of_a_read_but_not_its_task(url, monkeypatch):
    monkeypatch.setattr("halod._loop_subscription._LINGER_S", 600)

    async def main():
        async with AsyncHalod(url) as client, client.subscribe("quiet") as messages:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(messages.__anext__(), 0.01)
            await client.publish("quiet", "typing", keep=False)
            assert (await impatiently(messages.__anext__))["data"] == "typing"

            async def read():
                await messages.__anext__()

            task = asyncio.create_task(read())
            await asyncio.sleep(0)
            task.cancel()
            await asyncio.to_thread(until, lambda: readers(url) == 0)

    asyncio.run(main())


def test_a_new_event_loop_knows_which_node_has_failed(url, fake_node):
    requests = []
    client = AsyncHalod(fake_node(lambda request: requests.append(request) or (503, "")), url)
    for _ in range(2):
        asyncio.run(client.history("a"))
    assert len(requests) == 1


def test_a_client_with_an_async_key_publishes_and_works_in_one_loop_after_another(guarded_url):
    client = AsyncHalod(guarded_url, key=AsyncMock(return_value=API_KEY))
    call("PUT", f"{guarded_url}/v1/groups/work", {"match": "job:*"}, API_KEY)

    async def main():
        stop, got = asyncio.Event(), set()

        async def handle(message):
            got.add(message["data"])
            if len(got) == 50:
                stop.set()

        await asyncio.gather(*(client.publish(f"job:{n}", n) for n in range(50)))
        await client.consume("work", handle, match="job:*", stop=stop, attempts=7, backoff=0.5)

    for _ in range(2):
        asyncio.run(main())
    assert call("GET", f"{guarded_url}/v1/groups/work", key=API_KEY).items() >= {"attempts": 7, "backoff": 0.5, "lag": 0}.items()


def test_cancelling_a_writer_fails_its_stream(url):
    async def main():
        async with AsyncHalod(url) as client:
            with anyio.CancelScope() as scope:
                async with client.writable("answer") as answer:
                    await answer.write("Hello")
                    scope.cancel()
                    await asyncio.Future()
            async with client.subscribe("answer", after="start") as messages:
                return [await messages.__anext__() for _ in range(2)]

    assert [(m["data"], m.get("end")) for m in asyncio.run(main())] == [("Hello", None), ("aborted", "error")]


def test_a_call_that_is_cancelled_at_any_step_leaves_no_connection_open(url, python):
    code = """
        import gc
        from halod import AsyncHalod
        gc.disable()
        async def main():
            before = len(os.listdir("/dev/fd"))
            for steps in range(50):
                async with AsyncHalod(urls) as client:
                    tasks = [asyncio.create_task(c) for c in (client.publish("a", 1), client.subscribe("b").__anext__())]
                    for _ in range(steps): await asyncio.sleep(0)
                    for task in tasks: task.cancel()
                    await asyncio.wait(tasks)
            while len(asyncio.all_tasks()) > 1: await asyncio.sleep(0.1)
            await asyncio.sleep(0)
            say(len(os.listdir("/dev/fd")) - before)
        asyncio.run(main())"""
    assert python(code, url).ended() == [0]
