"""The way to a relay, and waiting for a room to fill."""

import contextlib
import time
from collections.abc import Callable
from typing import Protocol, TypeVar

from signers.coordinator.transport import BackOff, JsonClient, TransportError, read_answer
from signers.local.errors import RELAY_CHEATS, TIMED_OUT, CeremonyFailed
from signers.local.party import Party
from signers.threads import start
from wire.canonical import canonical_bytes
from wire.fields import Fields
from wire.room import MAX_PURPOSE, RoomCall, RoomNews

T = TypeVar("T")

ROOMS_PATH = "/relay/v1/rooms"
# Less than proxies wait for an answer.
_POLL_MS = 20_000
_SHORT_POLL_MS = 500
_CONNECTIONS = 32
# How much later than the deadline an answer may end.
_GRACE_S = 5.0


class Relay(Protocol):
    """Where parties meet. It may be hostile: whatever it says is checked."""

    @property
    def url(self) -> str: ...

    def visit(self, room_id: str, call: RoomCall) -> RoomNews:
        """One call of a party. Raises TransportError."""


class HttpRelay:
    """A relay at an address; safe for several threads. token: lets it make rooms."""

    def __init__(self, url: str, token: str = "") -> None:
        self._url = url
        self._token = token
        self._client = JsonClient(url, _CONNECTIONS)

    @property
    def url(self) -> str:
        return self._url

    def create_room(self, size: int) -> str:
        """The id of a new room. Raises TransportError."""
        headers = {"Authorization": f"Bearer {self._token}"} if self._token else {}
        answer = self._client.post(ROOMS_PATH, canonical_bytes({"size": size}), headers, repeatable=False)
        return read_answer(answer, lambda value: Fields(value, "answer").identifier("room_id"))

    def purpose(self, room_id: str) -> str:
        """What the room says it is for, "" where nobody has said. Raises TransportError."""
        answer = self._client.post(f"{ROOMS_PATH}/{room_id}/purpose", b"{}", {})
        return read_answer(
            answer, lambda value: Fields(value, "answer").text("purpose", max_length=MAX_PURPOSE, empty=True)
        )

    def visit(self, room_id: str, call: RoomCall) -> RoomNews:
        content = canonical_bytes(call.to_json())
        answer = self._client.post(f"{ROOMS_PATH}/{room_id}", content, {}, call.wait_ms / 1000)
        return read_answer(answer, RoomNews.from_json)


class Visitor:
    """One party in one room, until `deadline` (seconds of time.monotonic)."""

    def __init__(self, relay: Relay, room_id: str, party: Party, deadline: float) -> None:
        self.room_id, self.party, self.relay, self._deadline = room_id, party, relay, deadline
        self._ticket = party.ticket(room_id)

    def join(self) -> tuple[str, ...]:
        """The ids of all parties, sorted, once the room is full. Raises CeremonyFailed."""
        news = self.wait(-1, (), lambda news: len(news.parties) == news.size, "not all parties have joined")
        if self.party.name not in news.parties:
            raise CeremonyFailed(RELAY_CHEATS, "the relay shows a full room without this party")
        return news.parties

    def look(self, round: int) -> RoomNews:
        """What there is of a round now. Raises CeremonyFailed, TransportError."""
        return self._visit(RoomCall(self.party.name, self._ticket, round), _GRACE_S)

    def wait(
        self,
        round: int,
        envelopes: tuple[bytes, ...],
        enough: Callable[[RoomNews], bool],
        missing: str,
        meanwhile: Callable[[], None] | None = None,
    ) -> RoomNews:
        """Hand in envelopes and poll until there is enough; `missing` says what was not. meanwhile: called
        after each poll that brought too little, and these are short then.

        A relay that cannot be reached is asked again. Raises CeremonyFailed timed_out, or with the relay's
        own code where it refuses.
        """
        back_off, trouble = BackOff(), ""
        longest = _POLL_MS if meanwhile is None else _SHORT_POLL_MS
        while (left := self._deadline - time.monotonic()) > 0:
            call = RoomCall(self.party.name, self._ticket, round, envelopes, min(longest, int(left * 1000)))
            began = time.monotonic()
            try:
                news = self._visit(call, left + _GRACE_S)
            except TransportError as error:
                if 400 <= error.status < 500 and error.status != 429:
                    raise CeremonyFailed(error.reason or error.code, error.message) from None
                trouble = f"; {error.message}"
            else:
                envelopes = ()
                if enough(news):
                    return news
                trouble = ""
                if meanwhile is not None:
                    meanwhile()
                if time.monotonic() - began > 0.5:
                    back_off.succeeded()
                    continue
            # An answer at once that brings nothing: do not spin, whatever the relay does.
            time.sleep(min(back_off.next_pause(), max(0.0, self._deadline - time.monotonic())))
        raise CeremonyFailed(TIMED_OUT, f"{missing} in time{trouble}")

    def _visit(self, call: RoomCall, limit_s: float) -> RoomNews:
        """R15: a relay that sends a byte now and then must not hold a party, and its key, for ever."""
        try:
            return start(lambda: self.relay.visit(self.room_id, call)).result(limit_s)
        except TimeoutError:
            raise CeremonyFailed(TIMED_OUT, "the relay did not finish its answer in time") from None

    def say(self, envelope: bytes) -> None:
        """Hand in one envelope and wait for nothing; a relay that does not take it is left alone."""
        call = RoomCall(self.party.name, self._ticket, -1, (envelope,), 0)
        with contextlib.suppress(TransportError, CeremonyFailed):
            self._visit(call, _GRACE_S)
