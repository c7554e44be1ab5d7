"""`consume`. The rules that all languages share are tested in test/node/services/groups/situations.long.test.ts."""

import asyncio
import contextvars
import decimal
import functools
import threading
import time
from unittest.mock import Mock

import pytest
from halod import Halod

from running import (
    add_jobs,
    call,
    group,
    raised,
)


def work(url, handler, **options):
    """Runs one job of the group `work`. `handler` gets its context."""
    stop = threading.Event()
    Halod(url).consume("work", lambda _, context: stop.set() or handler(context), match="job:*", stop=stop, **options)


@pytest.fixture
def options():
    errors = []
    yield {"match": "job:*", "stop": threading.Event(), "on_error": lambda error, _: errors.append(error)}
    assert errors == []


def test_gaps_and_failures_are_reported_and_a_worker_that_stops_acknowledges_what_it_has_done(host):
    url, stop, got, reports = host("node-with-gap"), threading.Event(), [], []
    client = Halod(url)
    client.publish("order:d", "d1")

    def handle(message):
        got.append(message["data"])
        if got[-1] == "b1" and got.count("b1") == 1:
            raise ValueError("no database")
        if len(got) == 5:
            stop.set()

    client.consume(
        "work",
        handle,
        match="order:*",
        stop=stop,
        on_gap=lambda *gap: reports.append(gap),
        on_error=lambda error, message: reports.append((str(error), message["data"])),
    )
    assert reports == [("order:a", "size"), ("no database", "b1")]
    assert sorted(got) == ["a2", "b1", "b1", "c1", "d1"]
    assert raised(client.consume, "work", handle, channels=["other"]).code == "exists"
    assert group(url)["lag"] == 0


def test_a_handler_runs_in_the_callers_thread_and_may_return_a_coroutine_but_no_generator(url):
    got = []

    async def later(_):
        got.append(await asyncio.sleep(0, "awaited"))

    add_jobs(url, 3)
    for handler in (lambda _: got.append(threading.current_thread()), later, lambda _: (yield)):
        work(url, handler, on_error=lambda error, _: got.append(type(error)))
    assert got == [threading.current_thread(), "awaited", TypeError]


def test_an_exit_uses_up_an_attempt_but_ctrl_c_does_not(url):
    add_jobs(url, 1)
    for kind, attempt in (KeyboardInterrupt, 1), (SystemExit, 1), (SystemExit, 2):
        handler = Mock(side_effect=kind)
        with pytest.raises(kind):
            work(url, handler)
        assert handler.call_args.args[0].attempt == attempt


def test_a_cancelled_worker_finishes_its_job_in_the_callers_loop(url):
    async def main():
        async def handle(_):
            task.cancel()
            loops.append(await asyncio.sleep(0.1, asyncio.get_running_loop()))

        loops = []
        task = asyncio.create_task(Halod(url).consume_async("work", handle, match="job:*", concurrency=1, when_full="refuse"))
        await asyncio.wait([task])
        assert loops == [task.get_loop()]

    add_jobs(url, 1)
    asyncio.run(main())
    assert group(url).items() >= {"lag": 0, "whenFull": "refuse"}.items()


def test_async_handlers_that_block_the_event_loop_do_not_use_up_the_timeouts_of_others(url, options):
    got = []

    async def handle(message):
        time.sleep(0.4)
        got.append(message["data"])
        if len(got) == 20:
            options["stop"].set()

    add_jobs(url, 20)
    asyncio.run(Halod(url).consume_async("work", handle, timeout=5, **options))
    assert sorted(got) == list(range(20))
    assert group(url)["lag"] == 0


def test_a_worker_ends_with_its_event_loop_and_fails_no_message(url, python):
    code = """
        async def handle(_): pass
        loop = asyncio.new_event_loop()
        loop.set_exception_handler(lambda *_: None)
        loop.create_task(halod.consume_async("work", handle, match="job:*", on_error=lambda error, _: say(repr(error))))
        loop.run_until_complete(asyncio.sleep(0))
        loop.close()
        halod.publish("job:1", 1)
        while threading.active_count() > 1: time.sleep(0.01)"""
    add_jobs(url, 0)
    assert python(code, url).ended() == []


def test_an_object_may_be_an_async_handler_and_take_the_context_by_keyword(url, options):
    attempts = []

    class Handler:
        async def __call__(self, message, *, context):
            attempts.append(context.attempt)
            while len(attempts) < 2:
                await asyncio.sleep(0.01)
            options["stop"].set()

    add_jobs(url, 2)
    Halod(url).consume("work", Handler(), **options)
    assert attempts == [1, 1]


def test_a_decorated_handler_keeps_the_default_value_of_a_parameter_named_context(url, options):
    got = []

    def handle(message, context="its own"):
        options["stop"].set()
        got.append(context)

    add_jobs(url, 1)
    Halod(url).consume("work", functools.wraps(handle)(lambda *arguments: handle(*arguments)), **options)
    assert got == ["its own"]


@pytest.mark.parametrize("is_async", [False, True])
def test_parallel_jobs_inherit_values_but_share_no_objects(url, options, is_async):
    tenant, session, got = contextvars.ContextVar("tenant"), contextvars.ContextVar("session"), []
    tenant.set("shop")
    session.set([])

    def handle(message):
        got.append((tenant.get(), session.get(None), decimal.getcontext().prec))
        session.set([message])
        if len(got) == 6:
            options["stop"].set()

    async def handle_async(message):
        handle(message)

    add_jobs(url, 6)
    with decimal.localcontext(decimal.Context(prec=5)):
        Halod(url).consume("work", handle_async if is_async else handle, concurrency=2, **options)
    assert got == [("shop", None, 5)] * 6
    add_jobs(url, 1)
    work(url, lambda _: session.get().append("alone"), timeout=60)
    assert session.get() == ["alone"]


def test_a_worker_survives_a_huge_integer_and_handlers_that_fork_or_change_their_message(url, python):
    for name in ("number", "fork", "async", "pop"):
        call("PUT", f"{url}/v1/groups/{name}", {"match": "a"})
    call("POST", f"{url}/v1/publish", b'{"channel":"a","data":' + b"9" * 4400 + b"}")
    code = """
        def work(name, handler):
            stop = threading.Event()
            halod.consume(name, lambda m: stop.set() or handler(m), match="a", stop=stop, lease=30)
        def check(message): say(message["data"] == 10 ** 4400 - 1)
        work("number", check)
        check(halod.history("a")[0])
        check(next(halod.subscribe("a", last=1)))

        def fork(leave): return say(os.WEXITSTATUS(os.waitpid(pid, 0)[1])) if (pid := os.fork()) else leave()
        work("fork", lambda _: fork(lambda: sys.exit(3)))
        async def returns(_): fork(lambda: None)
        work("async", returns)
        work("pop", lambda m: (m.pop("id"), m.pop("channel"), 1 / 0))"""
    assert python(code, url).ended() == [True, True, True, 3, 0]
    assert group(url, "fork")["lag"] == 0
