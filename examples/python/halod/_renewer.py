"""A worker's child process."""

import json
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

from ._batch import LEASE_S
from ._blocking import BlockingRuntime, in_thread
from ._group_link import GroupLink
from ._nodes import Nodes

# A worker's child process renews its leases this often.
_RENEWER_TICK_S = 1
# The child makes one request a second, so it starts faster and stays smaller without httpx.
_CHILD_PROGRAM = """
import importlib, sys
sys.path.append(sys.argv[1])
sys.modules["httpcore"] = None
importlib.import_module(sys.argv[2]).serve_renewals()
"""


class Renewer:
    """A child process that renews leases, because no thread can while a handler holds the global interpreter lock.

    It keeps a batch for the group's lease. It ends with the worker, so a dead worker's jobs still
    move on after `LEASE_S`.
    """

    def __init__(self, nodes: Nodes, name: str, group_lease: float) -> None:
        self._nodes, self._name, self._seconds = nodes, name, group_lease - LEASE_S
        self._process: subprocess.Popen[bytes] | None = None
        # in a frozen app or an embedded interpreter, the executable is the app itself
        is_python = os.path.basename(sys.executable or "").lower().startswith(("python", "pypy"))
        if not is_python or hasattr(sys, "frozen"):
            return
        with suppress(OSError, NameError):
            flags = ["-I", "-S", "-X", f"pycache_prefix={sys.pycache_prefix or ''}"]
            command, pipe = [sys.executable, *flags, "-c", _CHILD_PROGRAM, *_import_path()], subprocess.PIPE
            self._process = subprocess.Popen(command, bufsize=0, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL)
            if not (self._process.stdout and self._process.stdout.readline()):
                self.close()

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def keep(self, receipt: str) -> None:
        self._send(receipt, self._seconds, self._name, self._nodes.urls, self._nodes.last_key)

    def release(self, receipt: str) -> None:
        self._send(receipt, 0)

    def close(self) -> None:
        if self._process:
            with self._process:
                self._process.kill()

    def _send(self, *fields: object) -> None:
        if self._process and self._process.stdin and self.is_running:
            with suppress(OSError):
                self._process.stdin.write(json.dumps(fields).encode() + b"\n")


def _import_path() -> tuple[str, str]:
    """The folder and the name of this module. An app may have copied the package or the single file to anywhere."""
    file = Path(__file__).absolute()
    if file.stem == "_renewer":
        return str(file.parent.parent), f"{file.parent.name}._renewer"
    return str(file.parent), file.stem


def serve_renewals() -> None:
    """The child's program. It ignores the signals after which a worker may still finish its job."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    parent = os.getppid()
    leases: dict[str, tuple[float, GroupLink]] = {}

    def renew() -> None:
        # the pipe outlives the worker if a handler has forked
        while os.getppid() == parent:
            for receipt, (until, link) in leases.copy().items():
                if time.monotonic() < until + _RENEWER_TICK_S:
                    in_thread(link.call, "/renew", {"receipt": receipt})
            time.sleep(_RENEWER_TICK_S)
        os._exit(0)

    in_thread(renew)
    print("ready", flush=True)
    for receipt, seconds, *target in map(json.loads, sys.stdin):
        if seconds:
            name, urls, key = target
            leases[receipt] = time.monotonic() + seconds, GroupLink(Nodes(BlockingRuntime(), urls, key), name, lambda _: None)
        else:
            leases.pop(receipt, None)
