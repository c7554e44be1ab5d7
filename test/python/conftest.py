"""Fixtures. The tests need `npm run build`, and the virtual environment of `test/python/install`."""

import asyncio
import json
import os
import socket
import subprocess
import sys
import textwrap
from concurrent.futures import Future
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from halod import AsyncHalod, Halod

from running import (
    API_KEY,
    ROOT,
    SECRET,
    Awaited,
    Program,
    background,
)

PRELUDE = """
import asyncio, json, os, sys, threading, time
from halod import Halod, HalodError
urls = sys.argv[1:]
halod = Halod(*urls)
def say(value): os.write(1, (json.dumps(value) + "\\n").encode())
"""


def pytest_addoption(parser):
    parser.addoption("--tap", action="store_true", help="also list the results in the form that .ci/run counts")


def pytest_terminal_summary(terminalreporter, config):
    if config.option.tap:
        reports = [report for kind in ("passed", "failed", "error") for report in terminalreporter.getreports(kind)]
        for n, report in enumerate(reports, 1):
            terminalreporter.write_line(f"{'ok' if report.passed else 'not ok'} {n} - {report.nodeid}")


def pytest_configure(config):
    if hasattr(config, "workerinput"):
        return
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]
    process = subprocess.Popen(["node", ROOT / "dist/test/python/host.js"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    config.add_cleanup(process.communicate)
    os.environ["NODE_HOST_PORT"] = process.stdout.readline().decode()


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def host(stack):
    """Makes one of the calls in host.ts."""
    connection = stack.enter_context(socket.create_connection(("127.0.0.1", int(os.environ["NODE_HOST_PORT"]))))
    lines = stack.enter_context(connection.makefile())

    def ask(*request):
        connection.sendall(json.dumps(request).encode() + b"\n")
        answer = json.loads(lines.readline())
        assert "error" not in answer, answer["error"]
        return answer["result"]

    return ask


@pytest.fixture
def url(host):
    return host("node", {})


@pytest.fixture
def guarded_url(host):
    return host("node", {"apiKey": API_KEY, "tokenSecret": SECRET})


@pytest.fixture
def unused(stack):
    """A socket that refuses connections, and that is silent once it listens."""
    server = stack.enter_context(socket.socket())
    server.bind(("127.0.0.1", 0))
    return server


@pytest.fixture
def dead_url(unused):
    return f"http://127.0.0.1:{unused.getsockname()[1]}"


@pytest.fixture(params=["sync", "async"])
def connect(request):
    """Creates clients of one kind."""
    if request.param == "sync":
        yield Halod
        return
    started, ended, clients = Future(), Future(), []

    async def run():
        started.set_result(asyncio.get_running_loop())
        await asyncio.wrap_future(ended)
        for client in clients:
            await client.aclose()

    def create(*urls, **keywords):
        clients.append(AsyncHalod(*urls, **keywords))
        return Awaited(clients[-1], started.result())

    thread = background(asyncio.run, run())
    yield create
    ended.set_result(None)
    thread.join()


@pytest.fixture
def client(url, connect):
    return connect(url)


@pytest.fixture
def spawn(stack):
    def start(*command, **environment):
        program = Program(*command, **environment)
        stack.callback(program.kill)
        return program

    return start


@pytest.fixture
def python(spawn):
    """Runs code that needs a process of its own, after `PRELUDE`."""

    def start(code, *urls, first="", command=(sys.executable,), **environment):
        return spawn(*command, "-c", first + PRELUDE + textwrap.dedent(code), *urls, **environment)

    return start


@pytest.fixture
def serve(stack):
    def start(server):
        background(stack.enter_context(server).serve_forever, 0.05)
        stack.callback(server.shutdown)
        return server

    return start


@pytest.fixture
def fake_node(serve):
    """Starts a server and returns its URL. `answer` gets a request, and returns the status, the text and any headers."""

    def start(answer):
        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                self.body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "null")
                status, text, *headers = answer(self)
                self.send_response_only(status)
                for header in headers:
                    self.send_header(*header)
                self.end_headers()
                self.wfile.write(text.encode())

            do_POST = do_PUT = do_DELETE = do_GET

        return f"http://127.0.0.1:{serve(ThreadingHTTPServer(('127.0.0.1', 0), Handler)).server_port}"

    return start
