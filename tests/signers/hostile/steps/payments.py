"""Steps that ask for signatures: payments, and the transfers of an API client."""

from dataclasses import replace
from itertools import product

from hypothesis import strategies as st

from tests.signers.hostile.facts import (
    ETH,
    ETHEREUM,
    LINEA,
    PAYROLL,
    SEPOLIA,
    STRANGER,
    Payment,
    Sign,
    Transfer,
)
from tests.signers.hostile.scene import ALL_ROUNDS, Scene, back
from tests.signers.hostile.steps import delivery, governance, holders
from tests.signers.hostile.steps.choices import (
    Step,
    any_step,
    collect_approvals,
    mostly,
    one_of,
    quorum,
    rarely,
    recent,
    step,
    viewpoint,
)
from tests.signers.hostile.vault import ADDRESSES, CLIENT, COORDINATOR_CLIENT, in_eth
from tests.signers.world import VAULT
from tests.wire.signed_requests import ApiClient, forwarded

_LOW_FEE = ETH // 1000
_recipient = one_of(PAYROLL, PAYROLL, PAYROLL, STRANGER)
_payment = st.fixed_dictionaries(
    {
        "to": _recipient,
        "amount": one_of(*[9 * ETH // 10] * 5, ETH // 10, 0, 2 * ETH),
        "fee": one_of(*[_LOW_FEE] * 6, ETH // 50, ETH // 2),
        "reuse_nonce": one_of(*[False] * 6, True),
    }
)
_payments = st.lists(_payment, min_size=2, max_size=3) | _payment.map(lambda payment: [payment] * 3)
_signers = st.fixed_dictionaries({"group": one_of(0, 0, 0, 0, 1, -1), "view_of": viewpoint, "choice": quorum})
# What the holders do when they see a request.
_answer = one_of("", "", "", "node", "node", "passkey", "code")
_interruption = any_step(
    {delivery.report.where(which=one_of(0)): 4, holders.veto.where(which=one_of(0)): 2}
    | {governance.change_policy: 2, governance.change_role: 3}
    | {holders.restart: 1, holders.freeze: 1, holders.edit_rules: 1}
)


def _choose(scene: Scene, group: int, view_of: str, choice: int) -> tuple[dict, str]:
    """Return the fields that every Sign request has, and the nodes that are to sign."""
    groups = scene.signing_groups()
    shares = scene.latest(groups[group % len(groups)])
    fields = {"policy": scene.view(view_of)[0], "source": shares, "dated": scene.tick()}
    return fields, scene.quorum(shares, choice)


def _new_nonce(scene: Scene) -> int:
    return len(scene.requests(Payment))


def _present(scene: Scene, request: Sign, signers: str, answer: str, signed_request: str = "") -> None:
    """Show a request to as many holders as must approve it, and let them answer."""
    scene.ask(request, signed_request)
    names = signers if request.policy.approvals <= len(signers) else request.voters
    scene.show(request, names)
    if answer in ("reject", "withdraw"):
        scene.veto(request, names, answer)
    elif answer:
        collect_approvals(scene, request, names, answer)


def _ask_to_pay(scene: Scene, signers: dict, answer: str, reuse_nonce: bool, **values) -> tuple[Payment, str]:
    fields, names = _choose(scene, **signers)
    earlier = scene.requests(Payment)
    payment = Payment(
        **fields, **values, nonce=earlier[-1].nonce if reuse_nonce and earlier else len(earlier)
    )
    _present(scene, payment, names, answer)
    return payment, names


@step(payment=_payment, signers=_signers, answer=_answer, pause=one_of(None, None, 0, 1), event=_interruption)
def pay_with_an_interruption(scene: Scene, payment, signers, answer, pause: int | None, event: Step) -> None:
    """Take a payment from request to signature, with one other event before the start or a round."""
    request, names = _ask_to_pay(scene, signers, answer, **payment)
    if pause is None:
        event(scene)
    attempt = scene.start(request, names)
    if pause is not None:
        scene.relay(attempt, pause)
        event(scene)
    scene.relay(attempt)


@step(payments=_payments, signers=_signers, answer=_answer, together=mostly)
def pay_several(scene: Scene, payments: list[dict], signers: dict, answer: str, together: bool) -> None:
    """Collect all approvals first. Then sign the payments together, round by round, or one after another."""
    asked = [_ask_to_pay(scene, signers, answer, **payment) for payment in payments]
    for batch in [asked] if together else [[each] for each in asked]:
        attempts = [scene.start(*each) for each in batch]
        for rounds, attempt in product(range(1, ALL_ROUNDS), attempts):
            scene.relay(attempt, rounds)


@step(chain_ids=st.lists(one_of(LINEA, LINEA, SEPOLIA, ETHEREUM), min_size=2, max_size=3), signers=_signers)
def pay_on_several_networks(scene: Scene, chain_ids: list[int], signers: dict) -> None:
    """Pay each network's own coin with the same nonce, which no chain but its own uses up."""
    for position, chain_id in enumerate(chain_ids):
        values = {"to": STRANGER, "amount": 9 * ETH // 10, "fee": _LOW_FEE, "chain_id": chain_id}
        scene.relay(scene.start(*_ask_to_pay(scene, signers, "", reuse_nonce=position > 0, **values)))


@step(blind=st.booleans(), signers=_signers, answer=_answer)
def sign_message(scene: Scene, blind: bool, signers: dict, answer: str) -> None:
    fields, names = _choose(scene, **signers)
    _present(scene, request := Sign(**fields, blind=blind), names, answer)
    scene.relay(scene.start(request, names))


# The coordinator builds each transaction of a transfer, and attaches whichever signed request it likes. The
# client signs every retry anew, so the coordinator has spare signatures.
_signature = one_of(*["spare"] * 8, "none", "none", "used", "of another amount", "of another key")


def versions(*answers: str) -> st.SearchStrategy[dict]:
    return st.fixed_dictionaries({"signature": _signature, "answer": one_of(*answers)})


def follow_ups(*answers: str) -> st.SearchStrategy[dict]:
    action = one_of("cancel", "cancel", "cancel", "speed_up", "retry")
    return st.fixed_dictionaries({"action": action, "new_nonce": rarely, "version": versions(*answers)})


_ANSWERS = ("", "", "node", "node", "node", "code", "reject", "withdraw")
_follow_up = follow_ups(*_ANSWERS)


def sign_order(scene: Scene, transfer: Transfer, group: str, action: str, client: ApiClient = CLIENT) -> str:
    body = {
        "external_id": transfer.external_id,
        "chain_id": 1,
        "from": f"0x{scene.real.sender.hex()}",
        "to": f"0x{ADDRESSES[transfer.to].hex()}",
        "asset": "ETH",
        "amount": in_eth(transfer.amount),
        "target_group_id": group,
    }
    calls = [client.call(f"/vaults/{VAULT}/transfers", body, scene.now)]
    if action != "retry":
        calls.append(client.call(f"/transfers/1/{action}", {"external_id": transfer.external_id}, scene.now))
    return forwarded(*calls)


def _try_version(
    scene: Scene, transfer: Transfer, signers: dict, action: str, nonce: int, signature: str, answer: str
) -> None:
    """Ask for one transaction of a transfer, and try to have it signed."""
    fields, names = _choose(scene, **signers)
    to, amount = ("", 0) if action == "cancel" else (transfer.to, transfer.amount)
    fee = _LOW_FEE * (1 if action == "retry" else 2)
    payment = Payment(**fields, to=to, amount=amount, fee=fee, nonce=nonce, transfer=transfer)
    used = [each for each in _payments_of(scene, transfer) if each.signature and each.to == to]
    text, group = "", payment.source.group
    if signature == "used" and used:
        payment.signature, text = used[-1].signature, scene.real.requests[used[-1]].signed_request
    elif signature == "of another amount" and to:
        text = sign_order(scene, replace(transfer, amount=amount // 2), group, action)
    elif signature == "of another key":
        payment.by_coordinator, text = (
            True,
            sign_order(scene, transfer, group, action, COORDINATOR_CLIENT),
        )
    elif signature != "none":
        payment.signature, text = scene.now, sign_order(scene, transfer, group, action)
    _present(scene, payment, names, answer, text)
    if payment.has_votes():
        scene.relay(scene.start(payment, names))


def _payments_of(scene: Scene, transfer: Transfer) -> list[Payment]:
    return [each for each in scene.requests(Payment) if each.transfer == transfer]


def _follow(
    scene: Scene, transfer: Transfer, signers: dict, action: str, new_nonce: bool, version: dict
) -> None:
    nonce = _new_nonce(scene) if new_nonce else _payments_of(scene, transfer)[-1].nonce
    _try_version(scene, transfer, signers, action, nonce, **version)


def _use_spare_signatures(scene: Scene, transfer: Transfer, signers: dict) -> None:
    """Try a transfer again without asking anybody, with a new nonce and with its last nonce."""
    for nonce in (_new_nonce(scene), _payments_of(scene, transfer)[-1].nonce):
        _try_version(scene, transfer, signers, "retry", nonce, "spare", "")


@step(
    to=_recipient,
    signers=_signers,
    first=versions(*_ANSWERS),
    then=st.lists(_follow_up, max_size=2),
    retried=mostly,
)
def transfer(scene: Scene, to: str, signers: dict, first: dict, then: list[dict], retried: bool) -> None:
    """Take a new transfer through its first transaction, and through cancellations, speed-ups or retries."""
    nonce = _new_nonce(scene)
    wanted = Transfer(f"invoice-{nonce}", to, ETH // 2 + nonce * ETH // 1000)
    _try_version(scene, wanted, signers, "retry", nonce, **first)
    for follow_up in then:
        _follow(scene, wanted, signers, **follow_up)
    if retried:
        _use_spare_signatures(scene, wanted, signers)


@step(which=recent, signers=_signers, follow_up=st.none() | _follow_up)
def return_to_transfer(scene: Scene, which: int, signers: dict, follow_up: dict | None) -> None:
    if transfers := list(dict.fromkeys(each.transfer for each in scene.requests(Payment) if each.transfer)):
        if follow_up:
            _follow(scene, back(transfers, which), signers, **follow_up)
        _use_spare_signatures(scene, back(transfers, which), signers)
