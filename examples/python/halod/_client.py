"""The synchronous client."""

import asyncio
import threading
from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager
from typing import Any, Literal, cast

from ._arguments import (
    HISTORY_PARAMETERS,
    PUBLISH_FIELDS,
    SUBSCRIBE_PARAMETERS,
    check_separate,
    list_urls,
    one_key,
    warn_of_patterns,
    warn_of_unknown,
)
from ._blocking import BlockingRuntime, close_idle_connections, complete
from ._calls import ask_app_again, publish_message, read_history
from ._nodes import Nodes
from ._reader import Reader, start_of
from ._runtime import T
from ._subscription import Subscription
from ._types import Message, Published, Refreshed, WorkContext
from ._wire import JsonDefault
from ._worker import Worker, WorkOptions
from ._writer import ChannelWriter


class Halod:
    """A client whose calls block. Threads may share it, it survives a fork, and it need not be closed."""

    def __init__(
        self,
        *urls: str,
        key: str | Callable[[], str] | None = None,
        api_key: str | None = None,
        json_default: JsonDefault | None = None,
    ) -> None:
        """`urls`: of any nodes. `key` or `api_key`: the API key. `key` may also be a token, or a function that returns one.

        `json_default` converts data that is not JSON, such as a date, like the `default` of `json.dumps`.
        """
        check_separate("urls", urls)
        self._nodes = Nodes(BlockingRuntime(), list_urls(urls), one_key(key, api_key), json_default)

    def __enter__(self: T) -> T:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the idle connections of this process. A later call opens a new one."""
        close_idle_connections()

    def publish(self, channel: str, data: Any, id: str | None = None, patience: float = 30, **more: Any) -> Published:
        """Returns once the message is stored. Retries for `patience` seconds with the same id, so it is stored only once.

        The last attempt may end after that time. `more`: other fields of the request, such as `keep=False`.
        """
        warn_of_unknown("publish", more, PUBLISH_FIELDS)
        return complete(publish_message(self._nodes, {"channel": channel, "data": data, "id": id, **more}, patience))

    def history(self, channel: str, *, on_gap: Callable[[str, str], object] | None = None, **query: Any) -> list[Message]:
        """Stored messages: the newest, or those `before` or `after` a position, at most `limit`. Tries each node once."""
        warn_of_unknown("history", query, HISTORY_PARAMETERS)
        return complete(read_history(self._nodes, channel, on_gap, query))

    def refresh(self, user: str) -> Refreshed:
        """Makes the nodes ask the app again which channels the user reads, and may read. Tries each node once."""
        return complete(ask_app_again(self._nodes, "refresh", user))

    def reauthenticate(self, user: str) -> Refreshed:
        """Call it after a logout. It closes the user's connections whose session has ended. Tries each node once."""
        return complete(ask_app_again(self._nodes, "reauthenticate", user))

    @contextmanager
    def writable(self, channel: str, *, user: str | None = None) -> Iterator[Writable]:
        """Opens a stream, with `user` as its sender. Leaving the block ends it, and an exception fails it."""
        writer = ChannelWriter(self._nodes, channel, user)
        complete(writer.open())
        try:
            yield Writable(writer)
        except BaseException as error:
            complete(writer.close(error))
            raise
        complete(writer.close(None))

    def subscribe(
        self,
        *channels: str,
        on_gap: Callable[[str, str], object] | None = None,
        after: str | None = None,
        last: int | None = None,
        stop: threading.Event | None = None,
        **query: Any,
    ) -> Generator[Message]:
        """Yields each message once, until `stop` is set. As `after`, the `position` of a message resumes all the channels.

        The subscription starts at this call, but a node's errors are raised when you iterate.
        Where messages are missing, it calls `on_gap(channel, reason)`, or else raises the error `gap`.
        """
        warn_of_unknown("subscribe", query, SUBSCRIBE_PARAMETERS)
        check_separate("channels", channels)
        warn_of_patterns(channels)
        messages = _messages_of(Subscription(self._nodes, Reader(channels, start_of(after, last), query), on_gap, stop))
        next(messages)
        return cast("Generator[Message]", messages)

    def consume(
        self,
        name: str,
        handler: Callable[[Message], object] | Callable[[Message, WorkContext], object],
        *,
        concurrency: int | None = None,
        timeout: float | None = None,
        when_full: Literal["drop", "refuse"] | None = None,
        limit: int = 100,
        on_gap: Callable[[str | None, str], object] | None = None,
        on_error: Callable[[Exception, Message | None], object] | None = None,
        stop: threading.Event | None = None,
        **settings: Any,
    ) -> None:
        """Creates the group, and works for it until `stop` is set. `settings`: `match` or `channels`, `lease`,
        `attempts`, `backoff` (the seconds before the first retry) and `delay` (the seconds from a publish to its job).

        A message is acknowledged when `handler` returns. Without `on_error` and `on_gap`, errors and gaps are logged.
        """
        warn_of_patterns(settings.get("channels"))
        options = WorkOptions(concurrency, timeout, when_full, limit, on_gap, on_error, stop)
        Worker(self._nodes, name, handler, options, settings).run()

    async def consume_async(
        self, name: str, handler: Callable[[Message], object] | Callable[[Message, WorkContext], object], **arguments: Any
    ) -> None:
        """Like `consume`, but `async` handlers run in the caller's event loop. Cancelling it has the effect of `stop`."""
        warn_of_patterns(arguments.get("channels"))
        options = {key: arguments.pop(key) for key in WorkOptions.__annotations__ if key in arguments}
        worker = Worker(self._nodes, name, handler, WorkOptions(**options), arguments, asyncio.get_running_loop())
        await worker.run_until_cancelled()


class Writable:
    """The stream in a `with halod.writable(…)` block."""

    def __init__(self, writer: ChannelWriter) -> None:
        self._writer = writer

    def write(self, chunk: Any) -> None:
        """Queues text, bytes or a JSON value. Raises HalodError with the code `ended` once a user has stopped the stream."""
        complete(self._writer.write(chunk))


def _messages_of(subscription: Subscription) -> Generator[Message | None]:
    """Yields None after the start, and then only messages. An error waits for the loop, where programs catch it."""
    with closing(subscription):
        try:
            complete(subscription.start())
        except Exception:
            subscription.close()
            yield None
            raise
        yield None
        while message := complete(subscription.next()):
            yield message
