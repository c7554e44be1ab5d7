"""The wheel, the manual, the last release, and other ways to install."""

import importlib.metadata
import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from halod import Halod
from packaging.version import Version

from running import ROOT, SECRET, add_jobs, raised

RELEASED_PROGRAM = """
    say([halod.publish("a/b", n, f"id-{n}", 5, **{"as": "ann"})["id"] for n in range(2)])
    messages = [m for _, m in zip(range(2), halod.subscribe("a/b", last=50))]
    say([m["data"] for m in messages + halod.history("a/b", before=messages[1]["position"], limit=5)])
    say(next(halod.subscribe("a/b", after=messages[0]["position"]))["data"])
    for call in (lambda: halod.publish("", 1), lambda: next(halod.subscribe(""))):
        try: call()
        except HalodError as error: say([error.code, error.retry])"""
ITS_OUTPUT = [["id-0", "id-1"], [0, 1, 0], 1, ["bad-channel", False], ["bad-channel", False]]
# the handler fails unless the worker's child process is running
WORKER = """
    stop = threading.Event()
    halod.consume("work", lambda _: stop.set() or say(os.waitpid(-1, os.WNOHANG)), match="job:*", stop=stop)"""
WITHOUT_PACKAGES = (sys.executable, "-S")


@pytest.fixture
def last_release(host):
    return host("last-release") or pytest.skip("it needs a clone with the git history")


@pytest.fixture
def check(url, python):
    def run(**how):
        add_jobs(url, 1)
        assert python(RELEASED_PROGRAM + WORKER, url, **how).ended() == [*ITS_OUTPUT, [0, 0]]

    return run


def test_a_released_program_works_with_the_wheel_and_gets_no_warning_for_its_open_client(check, capfd):
    check(PYTHONDEVMODE="1")
    assert "ResourceWarning" not in capfd.readouterr().err


def test_it_works_with_a_copy_of_the_released_client(last_release, check, tmp_path):
    package = subprocess.check_output(["git", "archive", f"{last_release}:examples/python", "halod"], cwd=ROOT)
    subprocess.run(["tar", "-xf", "-"], input=package, cwd=tmp_path, check=True)
    check(command=WITHOUT_PACKAGES, PYTHONPATH=tmp_path)


def test_it_works_with_a_copy_of_the_single_file_without_httpx(check, tmp_path):
    copy = Path(shutil.copy(ROOT / "examples/python/halod.py", tmp_path))
    names = re.findall(r"^(?:class |def |async def )?(\w+)(?:\(|:| =)", copy.read_text(), re.MULTILINE)
    assert sorted(names) == sorted(set(names))
    check(command=(sys.executable, "-S"), PYTHONPATH=tmp_path)


def test_it_works_with_a_node_of_the_last_release(last_release, host, python):
    assert python(RELEASED_PROGRAM, host("released-node")).ended() == ITS_OUTPUT


def test_the_wheel_has_the_version_the_licence_and_a_description():
    wheel = importlib.metadata.distribution("halod")
    assert Version(wheel.version) == Version(json.loads((ROOT / "package.json").read_text())["version"])
    assert wheel.read_text("licenses/LICENSE") == (ROOT / "LICENSE").read_text()
    assert "AsyncHalod" in wheel.metadata["Description"]


@pytest.fixture(params=["current", "released"])
def blocks_of_manual(request, host):
    if request.param == "released":
        request.getfixturevalue("last_release")
        manual = host("released-page", "docs/python.md")
    else:
        manual = (ROOT / "docs/python.md").read_text()
    return re.findall(r"```python\n(.*?)```", manual, re.DOTALL)


def test_the_code_in_the_manual_passes_a_strict_type_check(blocks_of_manual, tmp_path):
    for n, code in enumerate(blocks_of_manual):
        (tmp_path / f"block{n}.py").write_text(code)
    # reading the types of these libraries would take most of the time
    skipped = "[mypy-django.*,fastapi.*,httpcore.*,httpx.*,pytest.*]\nignore_missing_imports = True\nfollow_imports = skip\n"
    (tmp_path / "mypy.ini").write_text(f"[mypy]\n{skipped}")
    subprocess.run([sys.executable, "-m", "mypy", "--strict", "--allow-untyped-decorators", "."], cwd=tmp_path, check=True)


def test_the_token_of_the_manual_works(blocks_of_manual, guarded_url):
    names = {}
    exec(next(code for code in blocks_of_manual if "jwt" in code), names)
    client = Halod(guarded_url, key=names["token_for"](42, "7", SECRET))
    client.publish("chat:7", "hi")
    assert next(client.subscribe("chat:7", "order:7", last=1))["user"] == "42"
    assert raised(client.publish, "order:7", "paid").code == "forbidden"
