"""Helpers that create, complete and replace Sign requests on a `SimulatedCoordinator`."""

from typing import Any

from benchmarks.sign_throughput import hash_of
from chains.decoders.ethereum import EvmTransaction
from tests.chains.evm_builders import usdc_transfer
from tests.tss.request_helpers import intent
from tests.tss.simulation import SimulatedCoordinator, SimulatedSigner, reload_request
from tests.tss.submitting import SigningTranscript, vote
from tests.wire.batch_builders import evm_batch
from tss.models import Ceremony, SigningResult, TssRequest
from tss.services import replace_request
from tss.voting import node_decisions
from wire.intents.sign_batch import BatchItem, SignBatch

MESSAGES = (b"pay 1", b"pay 2", b"")
PATH = (44, 60, 0, 0, 0)
PAYMENT = EvmTransaction.parse(usdc_transfer())


def batch(scheme: str = "bip340") -> SignBatch:
    items = tuple(BatchItem(message, (0, number)) for number, message in enumerate(MESSAGES))
    return SignBatch(scheme, hash_of(scheme), items)


def sign_params(scheme: str = "bip340", **changes: Any) -> dict[str, Any]:
    """Return the arguments of `SimulatedCoordinator.request` for a Sign request."""
    return {"type": "Sign", "batch": batch(scheme), "target_group_id": ""} | changes


def submit_refusal(signer: SimulatedSigner, request: TssRequest, code: str) -> None:
    value = {"digest": request.digest, "code": code, "message": "as a node would say"}
    node_decisions.accept_refusal(node=signer.row, value=value)


def start_signing(
    coordinator: SimulatedCoordinator, scheme: str = "bip340"
) -> tuple[Ceremony, SigningTranscript]:
    request = coordinator.request(**sign_params(scheme))
    assert [vote(each, request) for each in coordinator.signers[:2]] == [[], []]
    ceremony = request.ceremonies.get()
    return ceremony, SigningTranscript.of(ceremony, coordinator.participants(ceremony))


def signed_payment(coordinator: SimulatedCoordinator, *messages: bytes) -> TssRequest:
    """Return a payment request in the state that a successful ceremony leaves."""
    items = tuple(BatchItem(message, PATH) for message in messages)
    request = coordinator.request(
        type="Sign", batch=SignBatch("ecdsa", "keccak256", items), target_group_id=""
    )
    TssRequest.objects.filter(pk=request.pk).update(state="Succeeded")
    return reload_request(request)


def replace_payment(
    coordinator: SimulatedCoordinator, request: TssRequest, **wish: Any
) -> tuple[TssRequest, list[EvmTransaction]]:
    made = replace_request(actor=coordinator.actor, request=request, **wish)
    batch = intent(made).sign
    assert batch is not None
    assert {item.path for item in batch.items} == {PATH}
    return made, [EvmTransaction.parse(item.message) for item in batch.items]


def request_signature(coordinator, *messages, **changes):
    return coordinator.request(**sign_params(batch=evm_batch(*messages)), **changes)


def sign(coordinator, message, **changes):
    batch = SignBatch("ecdsa", "keccak256", (BatchItem(message, (0,)),))
    return coordinator.request(**sign_params(batch=batch), **changes)


def mark_signed(request: TssRequest, **more: Any) -> None:
    """Complete the request as a ceremony would, with a dummy signature."""
    rows = [{"signature": "01" * 64, "public_key": "01" * 32, **more}]
    SigningResult.objects.create(request=request, signatures=rows)
