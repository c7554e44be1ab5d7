"""Writes the invoice of each delivered order. Start more of these, and they share the work."""

import os
import sys

from halod import Halod, Message

PRICES = {"Pizza": 12, "Ramen": 14, "Salad": 9}
halod = Halod(*sys.argv[1:], key=os.environ["HALOD_API_KEY"])


def bill(message: Message) -> None:
    if message.get("key") == "delivered" and message.get("user") == "courier":
        # after a crash a message may come again; with the same id, the invoice is stored once
        halod.publish(message["channel"], f"{PRICES[message['data']]} €", id="invoice", key="invoice")


halod.consume("billing", bill, match="order:*")
