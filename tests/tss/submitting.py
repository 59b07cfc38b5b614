"""Helpers that submit decisions and messages as POST /node/v1/items does."""

import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from mpc import schemes
from signers.coordinator.transport import ITEMS_PATH
from tests.tss.node_api_client import base64
from tests.tss.simulation import Signer
from tss.documents import signing_context_of
from tss.models import Ceremony, TssRequest
from tss.nodes import handlers
from tss.nodes.handlers import Call
from tss.nodes.http_views import posted
from wire.canonical_json import canonical_bytes
from wire.node_request_signature import sign_request


def call_of(signer: Signer, decisions: Sequence[Any] = (), messages: Sequence[bytes] = ()) -> Call:
    body = canonical_bytes({"decisions": list(decisions), "messages": [base64(each) for each in messages]})
    signed = {"node_id": signer.node_id, "method": "POST", "path": ITEMS_PATH, "body": body}
    return posted(ITEMS_PATH, sign_request(signer.sign, time=time.time_ns() // 1_000_000, **signed), body)


def hand_in(signer: Signer, decisions: Sequence[Any] = (), messages: Sequence[bytes] = ()) -> list[str]:
    """Submit the items, and return the error codes of those that were refused."""
    [taken] = handlers.hand_in([call_of(signer, decisions, messages)])
    if isinstance(taken, Exception):
        raise taken
    return [each["code"] for each in taken["errors"]]


def vote(signer: Signer, request: TssRequest, decision: str = "approve") -> list[str]:
    return hand_in(signer, [signer.decision(request, decision)])


@dataclass
class Rounds:
    """All messages of a signing ceremony, computed in advance: for each round, one message per signer."""

    said: list[list[tuple[Signer, bytes]]] = field(default_factory=list)

    @classmethod
    def of(cls, ceremony: Ceremony, signers: Sequence[Signer]) -> "Rounds":
        """Compute the messages of a ceremony with two signers."""
        context, made = signing_context_of(ceremony), cls()
        machines, steps = [], []
        for signer in signers:
            share = signer.shares[context.certificate_hash]
            pairs = signer.pairs_of.get(context.certificate_hash)
            machine, step = schemes.start(context, share.index, share, signer.sign, pairs=pairs)
            machines.append(machine)
            steps.append(step)
        for round in range(ceremony.rounds):
            sent = [(signer, step.outgoing[0]) for signer, step in zip(signers, steps, strict=True)]
            made.said.append(
                [(who, who.envelope(ceremony, round, it.body, recipient=it.to)) for who, it in sent]
            )
            heard = [{who.place(ceremony): it.body} for who, it in reversed(sent)]
            steps = [machine.receive(bodies) for machine, bodies in zip(machines, heard, strict=True)]
        return made

    @property
    def in_order(self) -> list[tuple[Signer, bytes]]:
        return [each for round in self.said for each in round]
