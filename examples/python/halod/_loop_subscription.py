"""A subscription whose reads may be cancelled."""

import asyncio
from concurrent.futures import Future
from typing import Any

from ._subscription import Subscription
from ._types import Message

# After a cancelled read, the connection waits this long for the next one, unless the reading task ends.
_LINGER_S = 1


class LoopSubscription(Subscription):
    """A timeout cancels a read too. So each step has its own task, which keeps the connection and its clocks running."""

    _stepping: asyncio.Task[None] | None = None
    _lingering: Future[None] | asyncio.Future[None] | None = None

    async def read(self, caller: asyncio.Task[Any] | None) -> Message | None:
        self._stop_lingering()
        try:
            return await self.next()
        except asyncio.CancelledError:
            self._lingering = self._nodes.runtime.spawn(self._linger(caller))
            raise
        except Exception:
            self.close()
            raise

    def suspend(self) -> None:
        """Ends all activity until the next read."""
        step, self._stepping = self._stepping, None
        if step and not step.cancel() and not step.cancelled():
            # asyncio would log an error that nobody has fetched; the next connection gets it again
            step.exception()
        self.disconnect()

    def close(self) -> None:
        self._stop_lingering()
        self.suspend()
        super().close()

    async def _step(self) -> None:
        step = self._stepping = self._stepping or asyncio.create_task(super()._step())
        await asyncio.wait([step])
        if step is self._stepping:
            self._stepping = None
            step.result()

    async def _linger(self, caller: asyncio.Task[Any] | None) -> None:
        if caller:
            await asyncio.wait([caller], timeout=_LINGER_S)
        self.suspend()

    def _stop_lingering(self) -> None:
        if self._lingering:
            self._lingering.cancel()
            self._lingering = None
