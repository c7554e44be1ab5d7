"""Prints the CPU time of a publish, beside that of a POST with a pooled client of httpx. The rounds alternate."""

import asyncio
import inspect
import platform
import statistics
import sys
import time

import httpx
from halod import AsyncHalod, Halod

ROUNDS, CALLS = 9, 200
url, key = sys.argv[1:]


async def cpu_ms(send):
    began = time.process_time()
    for _ in range(CALLS):
        if inspect.isawaitable(result := send()):
            await result
    return 1000 * (time.process_time() - began) / CALLS


async def compare(client, bare):
    def post():
        return bare.post(f"{url}/v1/publish", json={"channel": "room", "data": "x" * 128})

    rounds = [(await cpu_ms(lambda: client.publish("room", "x" * 128)), await cpu_ms(post)) for _ in range(ROUNDS)]
    ours, theirs = map(statistics.median, zip(*rounds))
    print(f"{type(client).__name__}: {ours:.2f} ms, {type(bare).__name__}.post: {theirs:.2f} ms, ratio {ours / theirs:.2f}")


async def main():
    print(f"Python {platform.python_version()}, httpx {httpx.__version__}, medians of {ROUNDS} rounds of {CALLS} calls")
    headers = {"Authorization": f"Bearer {key}"}
    with Halod(url, key=key) as client, httpx.Client(headers=headers) as bare:
        await compare(client, bare)
    async with AsyncHalod(url, key=key) as client, httpx.AsyncClient(headers=headers) as bare:
        await compare(client, bare)


asyncio.run(main())
