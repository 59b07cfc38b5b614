"""Bitcoin transfers as an API client orders them, and PSBTs for them from an independent library."""

from embit.script import Script

from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.signers.checks.client_requests import Transfers, load_requester, unsigned_request
from tests.signers.world import GROUP, VAULT
from tests.wire.cobo_bodies import source
from tests.wire.signed_requests import forwarded
from wire.intents.intent import ExpectedKey
from wire.intents.payloads import derive_items
from wire.intents.sign_batch import SignBatch, SignPayload
from wire.signing.cobo_ids import derive_wallet_id

THIEF = Script(b"\0\x14" + b"\x66" * 20)
PAID = 1_000_000, PAYEE
BODY = {"network": "btc", "to": PAYEE.address(), "amount": "0.01", "external_id": "inv-17"}
COBO_BODY = {
    "request_id": "inv-17",
    "source": source(derive_wallet_id(VAULT, "00000001"), None),
    "token_id": "BTC",
    "destination": {
        "destination_type": "Address",
        "utxo_outputs": [{"address": PAYEE.address(), "amount": "0.01"}],
    },
}


def root_key(world, curve="secp256k1"):
    keys = ExpectedKey.of(world.mailbox.groups[GROUP].certificate.statement)
    return next(each for each in keys if each.curve == curve)


def transfer_psbt(root, coins=(0,), payments=(PAID,), fee=1410, change=("1/0",), account="m/84/0/0"):
    """Return a PSBT that spends `coins`, where a number stands for that customer's coin of 0.05 BTC."""
    coins = [
        each if isinstance(each, Coin) else Coin(5_000_000, path=f"{account}/0/{1000 + each}")
        for each in coins
    ]
    rest = sum(each.amount for each in coins) - sum(each[0] for each in payments) - fee
    outputs = [Coin(rest // len(change), path=f"{account}/{place}") for place in change]
    psbt = payment(root.extended(), coins, [*payments, *outputs])
    # Each coin gets the same parent at every position.
    psbt.inputs = [payment(root.extended(), [coin], []).inputs[0] for coin in coins]
    psbt.locktime = 0
    return psbt


def psbt_batch(root, *psbts):
    payloads = tuple(SignPayload("psbt", each.serialize()) for each in psbts)
    return derive_items(SignBatch("ecdsa", "", (), payloads), root.extended())


class BitcoinTransfers(Transfers):
    def offer(self, *coins, then="", id="inv-17", body=BODY, **shape):
        """Present an attempt with these coins, and with fresh signatures of the client."""
        calls = [
            self.call(f"/vaults/{VAULT}/transfers", body | {"external_id": id, "target_group_id": GROUP})
        ]
        calls += [self.replace(then, external_id=id)] if then else []
        shape |= {"payments": ()} if then == "cancel" else {}
        root = root_key(self.world)
        request = unsigned_request(self.world, psbt_batch(root, transfer_psbt(root, coins, **shape)))
        request.signed_request = forwarded(*calls)
        return request

    def problem(self, request):
        assert self.verdict(request) == "ask"
        return load_requester(self.world.store("a"), request.intent).problem
