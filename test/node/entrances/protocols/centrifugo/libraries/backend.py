"""`backend.py URL KEY` calls the server API with cent, and prints what it learns. go/backend prints the same."""
import json
import sys

import cent

url, key = sys.argv[1:]
api = cent.Client(url, api_key=key)
first = api.publish(channel="room", data=1, idempotency_key="a")
again = api.publish(channel="room", data=1, idempotency_key="a")
sent = api.broadcast(channels=["room", "other"], data=2)
batch = api.new_batch()
for n in (3, 4):
    batch.publish(channel="room", data=n)
batch.send()
since = cent.StreamPosition(offset=first.offset, epoch=first.epoch)
found = {
    "isRepeated": again.offset == first.offset,
    "broadcast": len(sent.channels),
    "history": [p.data for p in api.history(channel="room", since=since, limit=10).publications],
    "present": [c.user for c in api.presence(channel="room").presence.values()],
    "users": api.presence_stats(channel="room").num_users,
    "channels": list(api.channels(pattern="ro*").channels),
    "nodes": len(api.info().nodes),
}
api.history_remove(channel="room")
found["removed"] = not api.history(channel="room", limit=10).publications
try:
    api.publish(channel="x" * 1000, data=1)
except cent.ApiError as error:
    found["error"] = error.code
api.unsubscribe(user="bob", channel="room")
api.disconnect(user="bob", disconnect=cent.Disconnect(code=4501, reason="bye"))
print(json.dumps(found))
