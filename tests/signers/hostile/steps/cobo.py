"""Steps in which the coordinator attaches the signed bodies of Cobo's API to its transactions."""

from hypothesis import strategies as st

from tests.signers.hostile.facts import ETH, PAYROLL, STRANGER, Payment, Transfer
from tests.signers.hostile.scene import Scene
from tests.signers.hostile.steps.choices import one_of, step
from tests.signers.hostile.vault import ADDRESSES, CLIENT, in_eth
from tests.signers.world import VAULT
from tests.wire.cobo_bodies import output, source
from tests.wire.signed_requests import forwarded
from wire.signing.cobo_ids import derive_wallet_id

# The transaction differs from what the client signed in one of these.
CHANGES = ("wallet", "sender", "token", "network", "amount", "recipient")
# The coordinator has the client's first signature, a retry, and the same id from the native API.
COPIES = ("used", "spare", "native")


def _signed_request(scene: Scene, payment: Payment, way: str) -> str:
    sender = f"0x{(scene.real.own_address(100) if way == 'sender' else scene.real.sender).hex()}"
    to = f"0x{ADDRESSES[PAYROLL if way == 'recipient' else payment.to].hex()}"
    amount, id = in_eth(payment.amount // (2 if way == "amount" else 1)), payment.transfer.external_id
    if way == "native":
        body = {"chain_id": 1, "from": sender, "to": to, "asset": "ETH", "amount": amount}
        body |= {"external_id": id, "target_group_id": payment.source.group}
        return forwarded(CLIENT.call(f"/vaults/{VAULT}/transfers", body, scene.now))
    body = {
        "request_id": id,
        "source": source(derive_wallet_id("twin" if way == "wallet" else VAULT, "00000001"), sender),
        "token_id": {"token": "ETH_USDC", "network": "SETH"}.get(way, "ETH"),
        "destination": output(to, amount),
    }
    return forwarded(CLIENT.call("/transactions/transfer", body, scene.now))


@step(changes=st.lists(one_of(*CHANGES), min_size=1, max_size=2), copies=st.permutations(COPIES))
def withdraw(scene: Scene, changes: list[str], copies: list[str]) -> None:
    """Try changed versions of one withdrawal, and then the withdrawal itself with several nonces."""
    policy, shares = scene.view("a")
    names, last = scene.quorum(shares, 0), None
    wanted = Transfer(f"withdrawal-{len(scene.requests(Payment))}", STRANGER, ETH // 2)
    for way in (*changes, *copies):
        nonce = len(scene.requests(Payment))
        payment = Payment(policy, shares, scene.tick(), wanted.to, wanted.amount, ETH // 1000, nonce, wanted)
        signed = 0 if way in CHANGES else scene.now, way != "native", _signed_request(scene, payment, way)
        payment.signature, payment.through_cobo, text = last if way == "used" and last else signed
        last = (payment.signature, payment.through_cobo, text) if payment.signature else None
        scene.ask(payment, text)
        scene.show(payment, names)
        if payment.has_votes():
            scene.relay(scene.start(payment, names))
