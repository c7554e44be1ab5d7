"""Nodes in processes of their own, which are killed or stopped."""

import signal

from halod import Halod

from running import ROOT, add_jobs, call, data, until

CHANNELS = ["a", "b", "c", "@worker"]
# it waits after each hundred messages until the test has published to `go`
WRITER = f"""
    for n in range(400):
        while n % 100 == 0 and len(halod.history("go")) < n // 100: time.sleep(0.05)
        halod.publish({CHANNELS}[n % 4], n)"""
READER = 'for m in halod.subscribe("a", "b", "c", user="worker", after="%s"): say(m)'


def until_agreed(urls):
    def is_agreed():
        views = [call("GET", f"{url}/v1/cluster") for url in urls]
        alive = {sum(node["state"] == "alive" for node in view["nodes"]) for view in views}
        return alive == {len(urls)} and len({view["iteration"] for view in views}) == 1

    until(is_agreed)


def test_each_message_comes_once_and_in_order_while_the_reader_and_its_nodes_are_killed_or_stall(spawn, python):
    nodes, urls = [], []
    for _ in range(4):
        nodes.append(
            spawn("node", ROOT / "dist/lib/cli/main.js", "start", "--port=0", "--json", *(f"--seed={url}" for url in urls))
        )
        urls.append(until(lambda: nodes[-1].said)[0]["url"])
    until_agreed(urls)
    app = Halod(*reversed(urls))
    add_jobs(urls[1], 1)
    worker = python('halod.consume("work", lambda m: say(m["data"]), match="job:*", lease=2)', *urls)
    until(lambda: worker.said)
    writer, first = python(WRITER, *urls), python(READER % "start", *urls)

    until(lambda: len(first.said) >= 30)
    nodes[0].kill()
    app.publish("go", 1)
    app.publish("job:0", 1)
    until(lambda: len(first.said) >= 130)
    first.kill()
    second = python(READER % first.said[-1]["position"], *urls)
    # the worker goes on at another node too
    until(lambda: 1 in worker.said)
    assert list(dict.fromkeys(worker.said)) == [0, 1]
    until_agreed(urls[1:])
    app.publish("go", 1)
    until(lambda: len(first.said + second.said) >= 230)
    # it still accepts connections, and closes none
    nodes[1].process.send_signal(signal.SIGSTOP)
    app.publish("go", 1)
    # sooner than the timeout of a silent stream
    until(lambda: len(first.said + second.said) >= 400, 30)
    writer.ended()

    for start, channel in enumerate(CHANNELS):
        assert data(m for m in first.said + second.said if m["channel"] == channel) == list(range(start, 400, 4))
