"""The apps in `apps/`."""

import socket
import sqlite3
import sys
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from running import API_KEY, ROOT, add_jobs, group, readers, token_of, until

APPS = Path(__file__).parent / "apps"


def test_fastapi_streams_to_a_page_serves_200_readers_and_ends_on_sigterm(guarded_url, spawn):
    app = spawn(sys.executable, APPS / "answers.py", guarded_url, API_KEY, token_of("ann"))
    [port] = until(lambda: app.said)

    [(before, after)] = spawn("node", ROOT / "dist/test/python/visitor.js", f"http://127.0.0.1:{port}").ended()
    assert after.startswith(before) and after.split() == [str(n) for n in range(len(after.split()))]
    until(lambda: app.said == [port, "ended"])

    with ExitStack() as connections:
        for _ in range(200):
            connections.enter_context(socket.create_connection(("127.0.0.1", port))).sendall(
                b"GET /quiet HTTP/1.1\r\nHost: app\r\n\r\n"
            )
        until(lambda: readers(guarded_url, API_KEY) == 200)
    until(lambda: readers(guarded_url, API_KEY) == 0)
    app.process.terminate()
    app.process.wait(20)
    until(lambda: app.said == [port, "ended", "closed"])


@pytest.mark.parametrize("framework", ["flask", "django"])
def test_eight_jobs_at_a_time_have_their_own_sessions_and_lose_no_row(url, spawn, tmp_path, framework):
    with closing(sqlite3.connect(tmp_path / "shop.db")) as database:
        database.execute("create table bill (id integer primary key)")
        add_jobs(url, 40)
        worker = spawn(sys.executable, APPS / f"{framework}_worker.py", url, tmp_path / "shop.db")
        until(lambda: len(worker.said) == 40 and group(url)["lag"] == 0, 120)
        assert [len(set(worker.said[n : n + 8])) for n in range(0, 40, 8)] == [8] * 5
        assert [n for (n,) in database.execute("select id from bill order by id")] == [n for n in range(40) if n % 5]
