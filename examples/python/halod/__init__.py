"""The Python client of halod: `Halod` blocks, and `AsyncHalod` is for asyncio. docs/python.md is its manual."""

from ._async_client import AsyncHalod, AsyncSubscription, AsyncWritable
from ._client import Halod, Writable
from ._errors import HalodError
from ._types import Message, Published, Refreshed, WorkContext

__all__ = [
    "AsyncHalod",
    "AsyncSubscription",
    "AsyncWritable",
    "Halod",
    "HalodError",
    "Message",
    "Published",
    "Refreshed",
    "WorkContext",
    "Writable",
]

# Tracebacks and pickles name the error by its module, and a process with another release may unpickle it.
HalodError.__module__ = __name__
