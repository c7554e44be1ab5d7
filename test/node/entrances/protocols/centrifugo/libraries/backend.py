"""`backend.py URL KEY` calls the server API with cent, and prints what it learns. go/backend prints the same."""
import json
import sys

import cent

url, key = sys.argv[1:]
api = cent.Client(url, api_key=key)
first = api.publish(cent.PublishRequest(channel="room", data=1, idempotency_key="a"))
again = api.publish(cent.PublishRequest(channel="room", data=1, idempotency_key="a"))
sent = api.broadcast(cent.BroadcastRequest(channels=["room", "other"], data=2))
api.batch(cent.BatchRequest(requests=[cent.PublishRequest(channel="room", data=n) for n in (3, 4)]))
since = cent.StreamPosition(offset=first.offset, epoch=first.epoch)
found = {
    "isRepeated": again.offset == first.offset,
    "broadcast": len(sent.responses),
    "history": [p.data for p in api.history(cent.HistoryRequest(channel="room", since=since, limit=10)).publications],
    "present": [c.user for c in api.presence(cent.PresenceRequest(channel="room")).presence.values()],
    "users": api.presence_stats(cent.PresenceStatsRequest(channel="room")).num_users,
    "channels": list(api.channels(cent.ChannelsRequest(pattern="ro*")).channels),
    "nodes": len(api.info(cent.InfoRequest()).nodes),
}
api.history_remove(cent.HistoryRemoveRequest(channel="room"))
found["removed"] = not api.history(cent.HistoryRequest(channel="room", limit=10)).publications
try:
    api.publish(cent.PublishRequest(channel="", data=1))
except cent.CentApiResponseError as error:
    found["error"] = error.code
api.unsubscribe(cent.UnsubscribeRequest(user="bob", channel="room"))
api.disconnect(cent.DisconnectRequest(user="bob", disconnect=cent.Disconnect(code=4501, reason="bye")))
print(json.dumps(found))
