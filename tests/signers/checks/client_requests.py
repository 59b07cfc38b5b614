"""Payments that an API client has signed, and the local rules that name this client (R35)."""

import itertools
import re
from dataclasses import replace
from hashlib import sha256

from chains.addresses import evm_account
from chains.decoders.ethereum import EvmTransaction
from signers.checks import decision_facts, request_warnings
from signers.checks.payments import payment_memory
from signers.checks.payments.repetition_rules import CLIENT_CLOCK_MS
from signers.store import store as store_module
from tests.chains.evm_builders import ETH, GWEI, PAYEE, PAYEE_TEXT, transaction
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.sign_requests import sync_until_ended
from tests.signers.world import DAY, GROUP, VAULT, now_ms
from tests.wire.batch_builders import evm_batch
from tests.wire.signed_requests import ApiClient, evm_body, forwarded
from wire.intents.intent import ExpectedKey, IntentRequester
from wire.signing.fee_bump import build_replacement_batch

CLIENT = ApiClient()
RULE = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\n'
AUTO = (
    f'version = 7\n{RULE}requesters = ["{CLIENT.key.upper()}"]\nper_day = {{ ETH = "9" }}\naction = "auto"\n'
)
FIRST, SECOND = (transaction(PAYEE, value=ETH, nonce=nonce) for nonce in (1, 2))
PAYMENT = EvmTransaction(2, 7, 40 * GWEI, 21_000, PAYEE, ETH, b"", chain_id=1, tip=GWEI)
_retries = itertools.count()
ASK = f'{RULE}action = "ask"\n'
NEXT_NONCE = replace(PAYMENT, nonce=PAYMENT.nonce + 1)
FILLING = f"{AUTO}fill_gaps = true\n"


def hash_of(call):
    _, path, _, _, body = call.message.split(b"|", 4)
    return sha256(path + b"|" + body).hexdigest()


def _with_group(body):
    """Add the usual group to a body, unless it has another one. None leaves the group out."""
    body = {"target_group_id": GROUP} | body
    return {name: value for name, value in body.items() if value is not None or name != "target_group_id"}


def unsigned_request(world, batch, client=CLIENT, **changes):
    fields = {
        "requester": IntentRequester("robot", "1", client.key),
        "description": "",
        "overlap_accepted": False,
    }
    return world.ask.sign(batch, **fields | changes)


def client_signed_request(world, message, client=CLIENT, age=0, group=GROUP, **fields):
    request = unsigned_request(world, evm_batch(message), client, group_id=group)
    path = f"/vaults/{request.intent.vault_id}/requests"
    # Two equal bodies within one millisecond would be one signed request.
    body = evm_body(message, **_with_group(fields), padding=request.digest)
    request.calls = [client.call(path, body, now_ms() - age)]
    request.signed_request = forwarded(*request.calls)
    return request


def replacement_request(world, request, *, call_off=False):
    later = unsigned_request(world, build_replacement_batch(request.intent, None, call_off=call_off))
    body = {"external_id": "inv-17", "call_off": call_off, "replaces_hash": hash_of(request.calls[-1])}
    later.calls = [
        *request.calls,
        CLIENT.call(f"/requests/{request.intent.request_id}/replace", body, now_ms()),
    ]
    later.signed_request = forwarded(*later.calls)
    return later


class Transfers:
    """An honest API client, and a coordinator that attaches its signed requests to any transaction."""

    def __init__(self, world, rules):
        self.world = world
        curves = world.mailbox.groups[GROUP].certificate.statement.curves
        key = next(each for each in curves if each.curve == "secp256k1")
        self.sender = evm_account(ExpectedKey(key.curve, key.root_key, key.chain_code).child_key((0, 1), ""))
        self.empty = replace(PAYMENT, to=self.sender, value=0)
        for name in "abc":
            (world.state(name) / "policy.toml").write_text(rules)

    def create(self, age=0, **changes):
        body = {
            "chain_id": 1,
            "from": f"0x{self.sender.hex()}",
            "to": PAYEE_TEXT,
            "asset": "ETH",
            "amount": "1",
        }
        return self.call(f"/vaults/{VAULT}/transfers", _with_group(body | changes), age)

    def replace(self, action, **body):
        return self.call(f"/transfers/1/{action}", body)

    def call(self, path, body, age=0):
        # Like a retry, each call has its own timestamp and so its own signature.
        return CLIENT.call(path, {"external_id": "inv-17"} | body, now_ms() - age + next(_retries))

    def present(self, transaction, *calls, **changes):
        request = unsigned_request(self.world, evm_batch(transaction.encode()), **changes)
        request.signed_request = forwarded(*calls) if calls else ""
        return request

    def verdict(self, request, name="a"):
        self.world.sync(name)
        return self.world.store(name).requests.get(request.digest).verdict

    def is_signed(self, request):
        sync_until_ended(self.world, request)
        return request.state == SUCCEEDED

    def sign_by(self, names, request):
        """Let only these nodes hear of the request, and return whether they sign it."""
        for _ in range(10):
            self.world.sync(*names)
        return request.state == SUCCEEDED


def move_clock(monkeypatch, milliseconds):
    for module in (store_module, request_warnings, payment_memory, decision_facts):
        monkeypatch.setattr(module, "clock", lambda: now_ms() + milliseconds)


def present_later(transfers, transaction, delay):
    start = now_ms() + delay
    return transfers.present(transaction, transfers.create(age=-delay), not_before=start, expires=start + DAY)


def load_requester(store, intent):
    return payment_memory.examine(store, intent).requester


def find_double_payments(store, intent):
    """Return the warnings about other requests with an equal payment."""
    warnings = payment_memory.examine(store, intent, in_full=True).warnings
    return [each for each in warnings if re.search("contains? the same payment", each)]


def is_unintended_repetition(store, intent):
    return bool(payment_memory.examine(store, intent, in_full=True).unintended_repetition)


def order_after_restore(transfers, **changes):
    """Return an order whose time is beyond the margin for clients' clocks."""
    return transfers.create(age=-CLIENT_CLOCK_MS - 1000, **changes)
