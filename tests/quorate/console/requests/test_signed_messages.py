"""The page of a completed Sign request shows the signed transactions, ready to broadcast."""

from base64 import b64encode

from django.test import Client as Browser
from django.urls import reverse

from chains.wallet_chains import personal_sign_message
from mpc.signing import Signature
from tests.chains.decoders.solana_samples import TRANSFER
from tests.quorate.console.browsing import read_page
from tests.tss.sign_requests import PAYMENT, mark_signed, signed_payment
from tests.tss.simulation import SimulatedCoordinator
from tss.models import TssRequest
from wire.intents.sign_batch import BatchItem, SignBatch

READY = '>download the file</a></p>\n      <pre class="q-whole">'


def test_a_signed_transaction_is_shown_in_the_broadcast_format_of_its_chain(
    keyed: SimulatedCoordinator, ann: Browser
) -> None:
    ethereum = signed_payment(keyed, PAYMENT.encode())
    assert "Signed transaction" not in read_page(ann, "request", ethereum.id)
    mark_signed(ethereum, recovery_id=1, der="")
    ready = PAYMENT.signed(Signature(b"\1" * 64, b"", 1))
    assert f"{READY}0x{ready.hex()}</pre>" in read_page(ann, "request", ethereum.id)

    batch = SignBatch("ed25519", "none", (BatchItem(TRANSFER, (44, 501)),))
    solana = keyed.request(type="Sign", batch=batch, target_group_id="")
    assert "will probably expire before people have approved it" in read_page(ann, "request", solana.id)
    TssRequest.objects.filter(pk=solana.pk).update(state="Succeeded")
    mark_signed(solana)
    ready = b64encode(b"\1" * 65 + TRANSFER).decode()
    assert f"{READY}{ready}</pre>" in read_page(ann, "request", solana.id)
    assert ann.get(reverse("admin:request_signed", args=[solana.id, 1, "txn"])).content.decode() == ready
    assert read_page(ann, "requests").count(">Signed, not broadcast</span>") == 2


def test_a_signed_text_is_not_called_a_payment(keyed: SimulatedCoordinator, ann: Browser) -> None:
    text = signed_payment(keyed, personal_sign_message(b"It is ours"))
    assert "Signing is complete." in read_page(ann, "request", text.id)
