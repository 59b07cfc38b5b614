"""The HTTP client for a relay, and the polling loop that waits for parties and messages in a room."""

import contextlib
import time
from collections.abc import Callable
from typing import Protocol

from signers.coordinator.backoff import BackOff
from signers.coordinator.transport import JsonClient, TransportError, parse_response
from signers.rooms.errors import RELAY_CHEATS, TIMED_OUT, CeremonyFailed
from signers.rooms.party import RoomParty
from signers.threads import start_thread
from wire.codec.canonical_json import canonical_bytes
from wire.codec.fields import FieldReader
from wire.wallets.room import MAX_PURPOSE, RoomRequest, RoomResponse

ROOMS_PATH = "/relay/v1/rooms"
# A long poll must be shorter than the response timeout of common proxies.
_POLL_MS = 20_000
_SHORT_POLL_MS = 500
_CONNECTIONS = 32
# A response may finish this long after the deadline.
_GRACE_S = 5.0


class Relay(Protocol):
    """The interface of a relay, which hosts rooms. A relay is untrusted, so its responses are verified."""

    @property
    def url(self) -> str: ...

    def poll_room(self, room_id: str, request: RoomRequest) -> RoomResponse:
        """Send one request to a room, and return its parties and envelopes. Raises TransportError."""


class HttpRelay:
    """A thread-safe client for the relay at `url`. `token` authorizes the creation of rooms."""

    def __init__(self, url: str, token: str = "") -> None:
        self._url = url
        self._token = token
        self._client = JsonClient(url, _CONNECTIONS)

    @property
    def url(self) -> str:
        return self._url

    def create_room(self, size: int) -> str:
        """Create a room for `size` parties and return its ID. Raises TransportError."""
        headers = {"Authorization": f"Bearer {self._token}"} if self._token else {}
        response = self._client.post(ROOMS_PATH, canonical_bytes({"size": size}), headers, repeatable=False)
        return parse_response(response, lambda value: FieldReader(value, "answer").identifier("room_id"))

    def fetch_purpose(self, room_id: str) -> str:
        """Return the stated purpose of a room, or "" if none was set. Raises TransportError."""
        response = self._client.post(f"{ROOMS_PATH}/{room_id}/purpose", b"{}", {})
        return parse_response(
            response,
            lambda value: FieldReader(value, "answer").text("purpose", max_length=MAX_PURPOSE, empty=True),
        )

    def poll_room(self, room_id: str, request: RoomRequest) -> RoomResponse:
        content = canonical_bytes(request.to_json())
        response = self._client.post(f"{ROOMS_PATH}/{room_id}", content, {}, request.wait_ms / 1000)
        return parse_response(response, RoomResponse.from_json)


class RoomConnection:
    """One party's connection to one room. It times out at `deadline`, a `time.monotonic` value.

    `before_send` runs before each round's messages are sent, and can raise CeremonyFailed to prevent that.
    """

    def __init__(
        self,
        relay: Relay,
        room_id: str,
        party: RoomParty,
        deadline: float,
        before_send: Callable[[], None] | None = None,
    ) -> None:
        self.room_id, self.party, self.relay, self._deadline = room_id, party, relay, deadline
        self._ticket, self._before_send = party.ticket(room_id), before_send

    def join(self) -> tuple[str, ...]:
        """Wait until the room is full, and return the sorted party IDs. Raises CeremonyFailed."""
        response = self.send_and_wait(
            -1, (), lambda response: len(response.parties) == response.size, "not all parties joined the room"
        )
        if self.party.name not in response.parties:
            raise CeremonyFailed(
                RELAY_CHEATS, "the relay reports that the room is full, but does not list this party"
            )
        return response.parties

    def send_and_wait(
        self,
        round: int,
        envelopes: tuple[bytes, ...],
        is_complete: Callable[[RoomResponse], bool],
        missing: str,
        *,
        polls_briefly: bool = False,
    ) -> RoomResponse:
        """Submit `envelopes`, and poll until `is_complete` accepts the relay's response.

        `missing` describes what did not arrive, for the timeout message.

        Requests to an unreachable relay are retried. Raises CeremonyFailed `timed_out`, or with the relay's
        own code if it rejects the request.
        """
        back_off, last_error = BackOff(), ""
        max_wait_ms = _SHORT_POLL_MS if polls_briefly else _POLL_MS
        while (remaining_s := self._deadline - time.monotonic()) > 0:
            if envelopes and self._before_send:
                self._before_send()
            request = RoomRequest(
                self.party.name, self._ticket, round, envelopes, min(max_wait_ms, int(remaining_s * 1000))
            )
            started = time.monotonic()
            try:
                response = self._poll_with_timeout(request, remaining_s + _GRACE_S)
            except TransportError as error:
                if 400 <= error.status < 500 and error.status != 429:
                    raise CeremonyFailed(error.reason or error.code, error.message) from None
                last_error = f"; {error.message}"
            else:
                envelopes = ()
                if is_complete(response):
                    return response
                last_error = ""
                if time.monotonic() - started > 0.5:
                    back_off.succeeded()
                    continue
            # The request failed or returned immediately. Back off, so that no relay can cause a busy loop.
            time.sleep(min(back_off.next_pause(), max(0.0, self._deadline - time.monotonic())))
        raise CeremonyFailed(TIMED_OUT, f"{missing} in time{last_error}")

    def _poll_with_timeout(self, request: RoomRequest, limit_s: float) -> RoomResponse:
        """Send one request to the relay with a total time limit.

        Without the limit, a relay that trickles its response could block the party and its key forever (R15).
        """
        try:
            return start_thread(lambda: self.relay.poll_room(self.room_id, request)).result(limit_s)
        except TimeoutError:
            raise CeremonyFailed(TIMED_OUT, "the relay's response timed out") from None

    def send_best_effort(self, envelope: bytes) -> None:
        """Submit one envelope without waiting for other parties, and ignore any failure."""
        request = RoomRequest(self.party.name, self._ticket, -1, (envelope,), 0)
        with contextlib.suppress(TransportError, CeremonyFailed):
            self._poll_with_timeout(request, _GRACE_S)
