"""A Python backend. For each number on its input, it handles that many messages, and then prints a line."""

import asyncio
import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import cent
import halod

TEXT = "x" * 100
program, settings = sys.argv[1], json.loads(sys.argv[2])
url, key, channels, parallel = (settings[name] for name in ("url", "key", "channels", "parallel"))


def counts():
    print("ready")
    for line in sys.stdin:
        yield int(line)
        print("done")


def publisher(halod_client, cent_client):
    client = halod_client(url, api_key=key) if program.startswith("halod") else cent_client(f"{url}/api", api_key=key)
    return lambda i: client.publish(
        channel=channels[i % len(channels)], data={"text": TEXT, "sentMicros": time.monotonic_ns() // 1000}
    )


def publish_in_threads():
    publish = publisher(halod.Halod, cent.Client)
    with ThreadPoolExecutor(parallel) as pool:
        for count in counts():
            list((map if parallel == 1 else pool.map)(publish, range(count)))


async def publish_with_asyncio():
    publish = publisher(halod.AsyncHalod, cent.AsyncClient)

    async def loop(numbers):
        for i in numbers:
            await publish(i)

    for count in counts():
        numbers = iter(range(count))
        await asyncio.gather(*(loop(numbers) for _ in range(parallel)))


def subscribe():
    messages = halod.Halod(url, api_key=key).subscribe(*channels)
    for count in counts():
        for _ in range(count):
            assert next(messages)["data"]["text"] == TEXT


def consume():
    client, started, done = halod.Halod(url, api_key=key), threading.Event(), threading.Semaphore(0)

    def handle(message):
        if message["data"] == "probe":
            started.set()
        elif message["data"]["text"] == TEXT:
            done.release()

    threading.Thread(target=lambda: client.consume(channels[0], handle, channels=channels), daemon=True).start()
    # A group gets only what is published after its creation, which `consume` does not report.
    while not started.wait(0.1):
        client.publish(channels[0], "probe")
    for count in counts():
        for _ in range(count):
            done.acquire()


if program.endswith("threads"):
    publish_in_threads()
elif program.endswith("asyncio"):
    asyncio.run(publish_with_asyncio())
else:
    {"subscribe": subscribe, "consume": consume}[program]()
