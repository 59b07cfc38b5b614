"""Open requests and their mailboxes, as the owner of their vault keeps them between calls of nodes.

The rows stay the truth, and anybody may change them. A request is compared with its row once that is locked,
and read anew where it is another (`with_all` in tss.requests.lifecycle); a message never changes, and the
rows alone decide whether a round is complete. Who owns nothing does the same with a memory that is empty.
"""

import threading
import uuid
from collections import deque
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from copy import copy
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from django.db import transaction
from django.utils import timezone

from runtime.prepared import Prepared, at_once
from tss import owners
from tss.models import (
    OPEN_STATES,
    Approval,
    Ceremony,
    CeremonyState,
    Participant,
    TssRequest,
    Voter,
)
from tss.requests.approvals import know_approvals, know_voters
from wire.envelope import ROUND_MESSAGE, Envelope

# What has stood still for so long waits for people, or has ended elsewhere; and how many of each kind.
_KEPT, _MOST = timedelta(minutes=1), 512
# A larger message fits no letter, and is read by whom it is for.
_MAX_BODY = 3 << 16

_REQUEST = Prepared(lambda digest: TssRequest.objects.select_related("target_group").filter(digest=digest))
_VOTERS = Prepared(lambda digest: Voter.objects.filter(request__digest=digest))
_APPROVALS = Prepared(lambda digest: Approval.objects.filter(request__digest=digest).order_by("pk"))
_CEREMONY = Prepared(lambda session: Ceremony.objects.select_related("request").filter(pk=session))
_MEMBERS = Prepared(lambda session: Participant.objects.filter(ceremony=session).values_list("node", "index"))


@dataclass
class Mailbox:
    """A ceremony as it was last seen.

    members: node id -> index; envelopes: some that are stored, by slot; bulky: rounds with one that is too
    large to keep.
    """

    ceremony: Ceremony
    members: dict[str, int]
    envelopes: dict[tuple[int, int, int, int], Envelope] = field(default_factory=dict)
    bulky: set[int] = field(default_factory=set)

    @classmethod
    def of(cls, ceremony: Ceremony) -> "Mailbox":
        """For who has just read the ceremony."""
        return cls(ceremony, dict(_MEMBERS(session=ceremony.pk)))

    def has(self, envelope: Envelope) -> None:
        """It is stored."""
        if len(envelope.body) > _MAX_BODY:
            self.bulky.add(envelope.round)
        elif envelope.type == ROUND_MESSAGE:
            self.envelopes[envelope.slot] = envelope

    def of_round(self, round: int) -> list[Envelope]:
        """By sender."""
        return [each for _, each in sorted(self.envelopes.items()) if each.round == round]


class Memory:
    """One thread uses it at a time. vaults: of what each node has last spoken."""

    def __init__(self) -> None:
        self.vaults: dict[str, uuid.UUID] = {}
        self._requests: dict[str, TssRequest] = {}
        self._mailboxes: dict[str, Mailbox] = {}

    def requests(self, digests: Collection[str]) -> dict[str, TssRequest]:
        """Those that there are, by digest; each with its voters and approvals."""
        missing = [each for each in digests if each not in self._requests]
        # The request first: a decision that comes in between makes it another one.
        answers = at_once(
            *(ask.on(digest=each) for each in missing for ask in (_REQUEST, _VOTERS, _APPROVALS))
        )
        for found, voters, approvals in zip(*[iter(answers)] * 3, strict=True):
            for request in found:
                know_voters(request, voters)
                know_approvals(request, approvals)
                self.keep_request(request)
        return {each: self._requests[each] for each in digests if each in self._requests}

    def mailboxes(self, sessions: Collection[str]) -> dict[str, Mailbox]:
        """Those that there are, by session id."""
        missing = [each for each in sessions if each not in self._mailboxes]
        answers = at_once(*(ask.on(session=each) for each in missing for ask in (_CEREMONY, _MEMBERS)))
        for found, members in zip(*[iter(answers)] * 2, strict=True):
            for ceremony in found:
                ceremony.request = self._requests.get(ceremony.request.digest, ceremony.request)
                self.keep_mailbox(Mailbox(ceremony, dict(members)))
        return {each: self._mailboxes[each] for each in sessions if each in self._mailboxes}

    def keep_request(self, request: TssRequest) -> None:
        self._requests.setdefault(request.digest, request)

    def keep_mailbox(self, mailbox: Mailbox) -> None:
        self._mailboxes[mailbox.ceremony.pk] = mailbox

    def tidy(self) -> None:
        """Forget what has ended or stands still, what is of others' vaults, and the oldest of too many."""
        since = timezone.now() - _KEPT
        self.vaults.clear()
        self._requests = {
            digest: each
            for digest, each in list(self._requests.items())[-_MOST:]
            if each.state in OPEN_STATES and each.updated_at > since and owners.is_own(each.vault_id)
        }
        self._mailboxes = {
            session: each
            for session, each in list(self._mailboxes.items())[-_MOST:]
            if _goes_on(each.ceremony, since) and owners.is_own(each.ceremony.vault_id)
        }

    def clear(self) -> None:
        self._requests.clear()
        self._mailboxes.clear()


def _goes_on(ceremony: Ceremony, since: datetime) -> bool:
    waits = ceremony.state == CeremonyState.OPEN and ceremony.round < ceremony.rounds
    return waits and ceremony.progress_at > since


_own, _turn = Memory(), threading.Lock()
_in_use: ContextVar[Memory | None] = ContextVar("the owner's memory", default=None)
# What other threads of this process have made since.
_made: deque[TssRequest] = deque(maxlen=_MOST)


def at_hand() -> Memory:
    """The owner's within `of_owner`; else one that nobody keeps."""
    return _in_use.get() or Memory()


@contextmanager
def of_owner() -> Iterator[Memory]:
    """This process's memory, for the block."""
    with _turn:
        token = _in_use.set(_own)
        while _made:
            _own.keep_request(_made.popleft())
        try:
            yield _own
        except BaseException:
            _own.clear()  # its rows may be gone, with a database that went back
            raise
        finally:
            _in_use.reset(token)
            _own.tidy()


def made(request: TssRequest, voters: Sequence[Voter]) -> None:
    """Keep a new request of an own vault once it is committed: a copy, for its maker goes on with it."""
    if not owners.is_own(request.vault_id):
        return
    kept, group = copy(request), copy(request.target_group)
    kept._state.fields_cache.clear()  # of its vault and the like, which change by themselves
    kept.target_group = group
    know_voters(kept, [copy(each) for each in voters])
    know_approvals(kept, [])
    transaction.on_commit(lambda: _made.append(kept), robust=True)
