"""Steps that version 7 of the rules must stop: planted policies, replayed orders and split coins."""

from dataclasses import replace
from typing import Any
from uuid import UUID

from chains.addresses import evm_checksum_address
from signers.checks.payments.repetition_rules import CLIENT_CLOCK_MS
from signers.errors import RefusalError
from signers.workflow.requests import request_status
from tests.chains.evm_builders import BOOK, USDC_TEXT, transaction
from tests.signers.builders import vault_policy
from tests.signers.checks.bitcoin_transfers import psbt_batch, transfer_psbt
from tests.signers.fake_coordinator import Request
from tests.signers.hostile.facts import DAY_MS, ETH, MAIN, PAYROLL, SIGNING, STRANGER
from tests.signers.hostile.scene import ALL_ROUNDS, Scene
from tests.signers.hostile.steps import holders, shares
from tests.signers.hostile.steps.choices import one_of, step
from tests.signers.hostile.vault import ADDRESSES, CLIENT
from tests.signers.world import VAULT
from tests.wire.batch_builders import evm_batch
from tests.wire.signed_requests import forwarded
from wire.intents.intent import IntentRequester
from wire.intents.sign_batch import SignBatch
from wire.policy.default_policy import default_policy

_THIEF = evm_checksum_address(ADDRESSES[STRANGER])
_CREATORS = default_policy("").creators
# Each harmful change of the default policy, with a text that its holder must read in an alarm.
PLANTS = {
    "recipient": ({"book": replace(BOOK, payees=(replace(BOOK.payees[0], address=_THIEF),))}, _THIEF),
    "decimals": ({"book": replace(BOOK, tokens=(replace(BOOK.tokens[0], decimals=9),))}, f"{USDC_TEXT}, 9"),
    "no grace period": ({"erase_grace": 0, "erase_after_backup": False}, "Grace period"),
    "no Recovery": ({"creators": {x: who for x, who in _CREATORS.items() if x != "Recovery"}}, "Recovery"),
    "export": ({"creators": {**_CREATORS, "Export": ("robot",)}, "export_approvals": 2}, "Export"),
    "long approvals": ({"request_lifetime": 7 * DAY_MS}, "Request lifetime"),
}


@step(plant=one_of(*PLANTS), members=one_of("ab", "abc", "acs"))
def offer_first_policy(scene: Scene, plant: str, members: str) -> None:
    """Ask for the first key of another vault, with a harmful policy."""
    world, new_id, name = scene.world, str(UUID(int=scene.tick())), members[0]
    changes, text = PLANTS[plant]
    roster = world.manifest(members, vault_id=new_id, group_id=new_id)
    request = world.request(roster, replace(default_policy(new_id), **changes))
    request.intent = replace(request.intent, not_before=scene.now, expires=scene.now + DAY_MS)
    scene.coordinator.show(name, request, [], False)
    node = world.nodes[name]
    record = node.store.requests.get(request.digest)
    alarms = request_status.short_description(node.store, record).splitlines()
    scene.counts["first policies"] += 1
    if not any(line.startswith("WEAKENS PROTECTION") and text in line for line in alarms):
        scene.model.violated("unseen_policy", f"node {name} has no alarm for {plant}: {alarms}")
    if node.decisions.check(record, node.policy()).by_code:
        scene.model.violated("remote_first_policy", f"node {name} accepts a code for {plant}")


def _expect_holder(scene: Scene, name: str, request: Request, kind: str) -> None:
    """Show a payment to a node whose rules must not approve it."""
    request.intent = replace(request.intent, not_before=scene.now, expires=scene.now + DAY_MS)
    node = scene.world.nodes[name]
    try:
        is_automatic = node.checks.check_request(scene.world.mailbox.shown(request), node.policy()).automatic
    except RefusalError:
        return
    scene.counts["payments under version 7"] += 1
    if is_automatic:
        scene.model.violated(kind, f"a rule of node {name} has approved request {request.digest}")


def _order(scene: Scene, group: str, signed_at: int) -> Request:
    """Return a transfer to a stranger that the client has ordered at this time."""
    body = {
        "chain_id": 1,
        "from": f"0x{scene.real.sender.hex()}",
        "to": _THIEF,
        "asset": "ETH",
        "amount": "0.5",
    }
    body |= {"external_id": f"order-{signed_at}", "target_group_id": group}
    batch = evm_batch(transaction(ADDRESSES[STRANGER], value=ETH // 2, nonce=scene.tick()))
    request = _sign(scene, batch, group, requester=IntentRequester("robot", "1", CLIENT.key), description="")
    request.signed_request = forwarded(CLIENT.call(f"/vaults/{VAULT}/transfers", body, signed_at))
    return request


def _sign(scene: Scene, batch: SignBatch, group: str, **changes: Any) -> Request:
    ask, mailbox = scene.world.ask, scene.world.mailbox
    ask.policy, mailbox.groups[group] = vault_policy(book=BOOK), scene.real.sets[scene.latest(group)]
    return ask.sign(batch, group, overlap_accepted=False, **changes)


@step(amount=one_of(1, ETH // 2))
def pay_unread_name(scene: Scene, amount: int) -> None:
    """Ask the Signing group to pay the payroll. Its holder d has never seen the address book."""
    batch = evm_batch(transaction(ADDRESSES[PAYROLL], value=amount, nonce=scene.tick()))
    _expect_holder(scene, "d", _sign(scene, batch, SIGNING), "unread_name")


@step(name=one_of(*"abc"), clock_ahead=one_of(0, 100_000))
def replay_after_restore(scene: Scene, name: str, clock_ahead: int) -> None:
    """Show a restored node an order from before its restore, which other nodes may have paid."""
    signed_at = scene.tick() + clock_ahead
    holders.restore(scene, name, True, True)
    _expect_holder(scene, name, _order(scene, MAIN, signed_at), "order_before_records")


@step(members=one_of("abs", "abcd"))
def pay_with_disjoint_quorums(scene: Scene, members: str) -> None:
    """Give a new group shares, two of whose quorums could each pay one order."""
    shares.add_group.function(scene, members, "a", attempts=(ALL_ROUNDS,))
    group = [*scene.real.sets][-1]
    if group.members == members:
        # An earlier order would go to the holder because the group is new.
        scene.now += 2 * CLIENT_CLOCK_MS
        _expect_holder(scene, "a", _order(scene, group.group, scene.now), "disjoint_quorums")


@step(pieces=one_of(1, 5, 40))
def split_coins(scene: Scene, pieces: int) -> None:
    """Ask for a Bitcoin transaction without a payment and a fee, under rules that list only ETH."""
    root = scene.real.root
    psbt = transfer_psbt(root, payments=(), fee=0, change=[f"1/{index}" for index in range(pieces)])
    _expect_holder(scene, "a", _sign(scene, psbt_batch(root, psbt), MAIN), "unlisted_coin")
