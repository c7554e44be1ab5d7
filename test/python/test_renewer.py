"""Handlers that hold the global interpreter lock, and the child process that renews their leases."""

from contextlib import closing

import pytest
from halod import Halod
from halod._renewer import Renewer

from running import add_jobs, call, group, until

# unlike `CDLL`, `PyDLL` keeps the lock during a call
HOLDING = """
    import ctypes
    stop = threading.Event()
    def handle(message):
        say("begun")
        ctypes.PyDLL(None).sleep(%d)
        stop.set()
    halod.consume("work", handle, match="job:*", stop=stop, on_error=lambda error, _: say(repr(error)))"""


def next_attempts(url):
    return call("POST", f"{url}/v1/groups/work/next", {"wait": 1}).get("attempts")


@pytest.mark.parametrize("first", ["", "import sys; sys.frozen = True"], ids=["child", "frozen"])
def test_a_handler_that_holds_the_lock_for_over_8_s_keeps_its_job(url, python, first):
    add_jobs(url, 1)
    worker = python(HOLDING % 10, url, first=first)
    until(lambda: worker.said)
    while worker.process.poll() is None:
        assert not next_attempts(url)
    assert worker.ended() == ["begun"]
    assert group(url)["lag"] == 0


def test_the_child_does_not_keep_the_job_of_a_worker_that_was_killed(url, python):
    add_jobs(url, 1, lease=3600)
    worker = python(HOLDING % 60, url)
    until(lambda: worker.said)
    worker.kill()
    assert until(lambda: next_attempts(url)) == [2]
    assert group(url)["lease"] == 3600


def test_the_child_renews_at_the_next_address_if_an_answer_is_not_json(fake_node):
    renewals = []
    proxy = fake_node(lambda _: (200, "<h1>Down for maintenance</h1>"))
    node = fake_node(lambda request: renewals.append((request.path, request.body)) or (200, "{}"))
    with closing(Renewer(Halod(proxy, f"{node}/node")._nodes, "work", 600)) as renewer:
        renewer.keep("r.1")
        assert until(lambda: renewals)[0] == ("/node/v1/groups/work/renew", {"receipt": "r.1"})
