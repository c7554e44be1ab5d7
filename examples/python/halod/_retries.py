"""How long to wait before a retry, and how it is logged."""

import logging
import random
import time

from ._errors import HalodError

logger = logging.getLogger("halod")

# The longest wait before a retry.
_BACKOFF_CAP_S = 10
_WARN_EVERY_S = 60


class Backoff:
    """Seconds to wait before each retry: random, so that clients do not retry together, with a growing maximum."""

    def __init__(self, addresses: int = 1) -> None:
        # while nodes are gone, the waits for up to five addresses share the cap, so that a node that is back is found soon
        self._share = _BACKOFF_CAP_S / min(addresses, 5)
        self._longest = 0.1

    def after(self, error: HalodError | None) -> float:
        """After a refusal the wait may take the whole cap, because the cause may be an overloaded app."""
        self._longest = min(_BACKOFF_CAP_S, 2 * self._longest)
        is_gone = error is None or error.code in ("unreachable", "starting", "draining")
        return random.random() * (min(self._longest, self._share) if is_gone else self._longest)


class RetryLog:
    """Logs each failure of a call. A few are normal when a node leaves, so it warns only once every address has failed."""

    def __init__(self, what: str, addresses: int) -> None:
        self._what, self._addresses = what, addresses
        self._failures, self._warn_at = 0, 0.0

    @property
    def is_lasting(self) -> bool:
        return self._failures > self._addresses

    def add(self, url: str, error: Exception) -> None:
        self._failures += 1
        level = logging.INFO
        if self.is_lasting and time.monotonic() >= self._warn_at:
            level, self._warn_at = logging.WARNING, time.monotonic() + _WARN_EVERY_S
        logger.log(level, "%s failed at %s, and is tried again: %s", self._what, url, error)

    def reset(self) -> None:
        self._failures, self._warn_at = 0, 0.0
