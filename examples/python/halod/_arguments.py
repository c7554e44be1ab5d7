"""Checks of what the app passes."""

import re
import warnings
from collections.abc import Iterable, Sequence

from ._errors import HalodError

# The further keyword arguments of each call that a node understands.
PUBLISH_FIELDS = {"ageMs", "as", "encoding", "end", "ifAbsent", "keep", "key", "publisher", "replaces", "seq", "while"}
_COMMON_PARAMETERS = {"age", "from", "relay", "token", "user"}
HISTORY_PARAMETERS = {"after", "before", "last", "limit", *_COMMON_PARAMETERS}
SUBSCRIBE_PARAMETERS = {"moves", "presence", *_COMMON_PARAMETERS}

# It does not quote the address, which may contain a password.
URL_RULE = "an address must begin with http:// or https://, and several addresses must be separate arguments"


def warn_of_unknown(method: str, keywords: Iterable[str], known: set[str]) -> None:
    """It only warns, because a newer node may know more keywords."""
    for name in sorted(set(keywords) - known):
        text = f"{method}() got an unknown keyword argument {name!r}"
        if name.rstrip("_") in known:
            text += f"; write **{{{name.rstrip('_')!r}: ...}}"
        elif (method, name) == ("publish", "timeout"):
            text += "; use patience"
        warnings.warn(text, stacklevel=3)


def warn_of_patterns(channels: object) -> None:
    """It only warns, because a channel may have a * in its name."""
    for name in channels if isinstance(channels, (list, tuple)) else ():
        if "*" in str(name):
            warnings.warn(f"{name!r} is read as the name of one channel; for a pattern use consume(match={name!r})", stacklevel=3)


def check_separate(name: str, arguments: Iterable[object]) -> None:
    if any(isinstance(argument, (list, tuple, set)) for argument in arguments):
        raise TypeError(f"pass the {name} as separate arguments, or unpack them with *{name}")


def clean_key(key: str | None) -> str:
    """Checks the key here, because the errors of HTTP libraries would quote it."""
    text = f"{key or ''}".strip()
    if any(character in "\0\r\n\v\f" or ord(character) > 255 for character in text):
        raise HalodError("unauthorized", "the key has a line break or another character that a header cannot hold")
    return text


def is_node_url(url: str) -> bool:
    return re.match(r"\s*https?://(?!.*://)([^/]*@)?[^/,]+(/|$)", url, re.IGNORECASE) is not None


def list_urls(arguments: Iterable[str | Sequence[str]]) -> list[str]:
    """Leaves out wrong addresses. If all are wrong, only the calls fail, because an app may never use its client."""
    urls = [url.rstrip("/") for given in arguments for url in ([given] if isinstance(given, str) else given)]
    if not urls:
        raise ValueError("pass the address of a node")
    usable = [url for url in urls if is_node_url(url)]
    if usable and usable != urls:
        warnings.warn(f"an address is ignored: {URL_RULE}", stacklevel=3)
    return usable or urls


def one_key(key: object, api_key: object) -> object:
    if key and api_key:
        raise TypeError("pass either key or api_key")
    return key or api_key
