"""What the tests use to wait, to call nodes directly, and to stand between a client and its node."""

import asyncio
import inspect
import json
import os
import select
import socket
import socketserver
import subprocess
import threading
import time
import urllib.request
from contextlib import suppress
from itertools import islice
from pathlib import Path
from urllib.parse import urlsplit

import jwt
import pytest
from halod import Halod, HalodError

ROOT = Path(__file__).parents[2]
API_KEY = "an-api-key-for-the-tests"
SECRET = "a-token-secret-of-at-least-32-bytes"


def until(is_true, timeout=60):
    deadline = time.monotonic() + timeout
    while not (result := is_true()):
        assert time.monotonic() < deadline, "waited in vain"
        time.sleep(0.05)
    return result


def take(count, messages):
    return list(islice(messages, count))


def data(messages):
    return [message["data"] for message in messages]


def raised(function, *arguments, **keywords):
    with pytest.raises(HalodError) as caught:
        function(*arguments, **keywords)
    return caught.value


def call(method, url, body=None, key=None):
    headers = {"Authorization": f"Bearer {key}"} if key else {}
    content = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    with urllib.request.build_opener().open(urllib.request.Request(url, content, headers, method=method), timeout=60) as answer:
        return json.load(answer)


def token_of(user, **claims):
    times = {"iat": int(time.time()), "exp": int(time.time()) + 3600}
    return jwt.encode({"sub": user, "channels": ["*"], **times, **claims}, jwt.Key.load(SECRET, "HS256"))


def add_jobs(url, count, **settings):
    """The group `work` gets one message in each of `count` channels."""
    call("PUT", f"{url}/v1/groups/work", {"match": "job:*", **settings})
    for n in range(count):
        Halod(url).publish(f"job:{n}", n)


def group(url, name="work"):
    return call("GET", f"{url}/v1/groups/{name}")


def readers(url, key=None):
    return sum(channel["readers"] for channel in call("GET", f"{url}/v1/channels?match=quiet", key=key)["channels"])


def background(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


class Awaited:
    """Gives an asynchronous object the synchronous interface, so that one test checks both clients."""

    def __init__(self, target, loop):
        self._target, self._loop = target, loop

    def __getattr__(self, name):
        async def run(*arguments, **keywords):
            result = getattr(self._target, name)(*arguments, **keywords)
            result = await result if inspect.isawaitable(result) else result
            return Awaited(result, self._loop) if hasattr(result, "__aenter__") or hasattr(result, "write") else result

        return lambda *arguments, **keywords: asyncio.run_coroutine_threadsafe(run(*arguments, **keywords), self._loop).result()

    def __iter__(self):
        return self

    def __next__(self):
        with suppress(StopAsyncIteration):
            return self.__anext__()
        raise StopIteration

    def __enter__(self):
        return self.__aenter__()

    def __exit__(self, *error):
        return self.__aexit__(*error)


class Program:
    """A child process. `said` has the lines of JSON that it has printed."""

    def __init__(self, *command, **environment):
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, env={**os.environ, **environment})
        self.said = []
        self._reading = background(self._read)

    def _read(self):
        with self.process.stdout as lines:
            for line in lines:
                self.said.append(json.loads(line))

    def ended(self):
        assert self.process.wait() == 0
        self._reading.join()
        return self.said

    def kill(self):
        self.process.kill()
        self.process.wait()
        self._reading.join()


class Relay(socketserver.ThreadingTCPServer):
    """Forwards connections to one node, also as a proxy's tunnel. `requests` has the first bytes of each."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, node):
        super().__init__(("127.0.0.1", 0), None)
        self.url, self._port = f"http://127.0.0.1:{self.server_address[1]}", urlsplit(node).port
        self.requests = []
        # the answers of this many connections are dropped, as by a firewall that has forgotten them
        self.forgotten = 0

    def finish_request(self, client, _address):
        with suppress(OSError), socket.create_connection(("127.0.0.1", self._port)) as node:
            first, number = client.recv(65536), len(self.requests)
            self.requests.append(first)
            if first.startswith(b"CONNECT"):
                client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            else:
                node.sendall(first)
            while chunk := (source := select.select([client, node], [], [])[0][0]).recv(65536):
                if source is client:
                    node.sendall(chunk)
                elif number >= self.forgotten:
                    client.sendall(chunk)
