"""Prints what Centrifugo's Python client reports; see reader.ts."""
import asyncio
import json
import sys

from centrifuge import Client, SubscriptionEventHandler

url, encoding, *channels = sys.argv[1:]


def say(*event):
    print(json.dumps(event), flush=True)


class Printer(SubscriptionEventHandler):
    def __init__(self, channel):
        self.channel = channel

    async def on_subscribed(self, ctx):
        say("subscribed", self.channel, ctx.was_recovering, ctx.recovered)

    async def on_publication(self, ctx):
        say("message", self.channel, ctx.pub.data if encoding == "json" else json.loads(ctx.pub.data))


async def main():
    client = Client(url, use_protobuf=encoding == "protobuf", max_reconnect_delay=0.5, proxy=None)
    for channel in channels:
        await client.new_subscription(channel, Printer(channel)).subscribe()
    await client.connect()
    await asyncio.Event().wait()


asyncio.run(main())
