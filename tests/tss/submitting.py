"""Helpers that submit decisions and messages as POST /node/v1/items does."""

import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from mpc import schemes
from signers.coordinator.transport import ITEMS_PATH
from tests.tss.node_api_client import base64
from tests.tss.simulation import SimulatedSigner
from tss.documents import get_signing_context
from tss.models import Ceremony, TssRequest
from tss.nodes import handlers
from tss.nodes.handlers import NodeRequest
from tss.nodes.http_views import build_node_request
from wire.codec.canonical_json import canonical_bytes
from wire.node_api.node_request_signature import sign_request


def items_request(
    signer: SimulatedSigner, decisions: Sequence[Any] = (), messages: Sequence[bytes] = ()
) -> NodeRequest:
    body = canonical_bytes({"decisions": list(decisions), "messages": [base64(each) for each in messages]})
    signed = {"node_id": signer.node_id, "method": "POST", "path": ITEMS_PATH, "body": body}
    return build_node_request(
        ITEMS_PATH, sign_request(signer.sign, time=time.time_ns() // 1_000_000, **signed), body
    )


def submit_items(
    signer: SimulatedSigner, decisions: Sequence[Any] = (), messages: Sequence[bytes] = ()
) -> list[str]:
    """Submit the items, and return the error codes of those that were refused."""
    [taken] = handlers.handle_submissions([items_request(signer, decisions, messages)])
    if isinstance(taken, Exception):
        raise taken
    return [each["code"] for each in taken["errors"]]


def vote(signer: SimulatedSigner, request: TssRequest, decision: str = "approve") -> list[str]:
    return submit_items(signer, [signer.decision(request, decision)])


@dataclass
class SigningTranscript:
    """All messages of a signing ceremony, computed in advance: for each round, one message per signer."""

    said: list[list[tuple[SimulatedSigner, bytes]]] = field(default_factory=list)

    @classmethod
    def of(cls, ceremony: Ceremony, signers: Sequence[SimulatedSigner]) -> SigningTranscript:
        """Compute the messages of a ceremony with two signers."""
        context, made = get_signing_context(ceremony), cls()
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
    def in_order(self) -> list[tuple[SimulatedSigner, bytes]]:
        return [each for round in self.said for each in round]
