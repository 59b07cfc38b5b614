"""A history of one organisation in which the real services emit every type of event."""

import time
from datetime import timedelta

from django.utils import timezone

from quorate.deposits.models import AddressBalance, ChainCursor
from quorate.evm.scanning import worker as deposit_worker
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.ledger import Ledger
from quorate.evm.scanning.settlement import book_adjustment, settle_deposit
from quorate.waas import embedded_issuer
from quorate.waas.models import ShareSet
from quorate.waas.services import environments
from quorate.webhooks import node_presence, services
from tests.quorate.bitcoin.conftest import BTC
from tests.quorate.cobo.backend import Backend
from tests.quorate.deposits.recorded import allocate, deposit, record_block
from tests.quorate.payments.fake_chain import RpcFailure
from tests.quorate.waas.wallet_environment import WalletTestEnvironment, active_share_set
from tests.quorate.webhooks.conftest import deliver
from tests.quorate.webhooks.receiver import ReceiverReply, running_receivers
from tests.tss.request_helpers import apply_change, create_member, go_offline, group_with_shares
from tests.tss.simulation import SYSTEM
from tss.ceremonies import supervisor
from tss.models import Ceremony, TssRequest
from tss.services import cancel_request, freeze_vault, guarded_group_changes
from tss.services.comments import add_comment
from tss.services.reminders import send_due_reminders
from vaults import services as vaults
from vaults.actors import Actor
from vaults.models import Node
from wire.votes.freeze import SignedFreeze


def pay_on_evm(pipeline):
    backend, chain = Backend(pipeline), pipeline.chain
    backend.broadcast()
    for step in (chain.mine, chain.reorg, pipeline.settle):
        step()
        pipeline.track()
    backend.broadcast("contract_call")
    chain.mine(reverted=True)
    pipeline.settle()

    def refuse(method, _):
        if method == "eth_sendRawTransaction":
            raise RpcFailure("exceeds the configured cap")

    chain.intercept, refused = refuse, pipeline.create()
    pipeline.sign()
    pipeline.track()
    pipeline.api.post(f"/transfers/{refused.pk}/cancel")
    pipeline.sign()
    chain.intercept = lambda *_: None
    pipeline.settle()
    pipeline.reject(pipeline.create())
    pipeline.track()


def receive_on_evm(coordinator):
    deposit_worker.create_cursors()
    admin = Actor.of_member(create_member(coordinator, "ada", "admin"))
    deposit(allocate(coordinator.vault, "ann"), number=1)
    deposit(allocate(coordinator.vault, "bob"), is_final=False, number=3)
    record_block([], number=3, is_final=False)
    for number, name in enumerate(("carol", "dave"), start=4):
        held = deposit(allocate(coordinator.vault, name), arrives=False, number=number)
        ledger = Ledger(1)
        ledger.add(held, 7 - held.amount, is_unexplained=True)
        ledger.save()
        settle_deposit(actor=admin, deposit=held, version=held.version, arrived=False, note="")
    ChainCursor.objects.update(final_number=9)
    AddressBalance.objects.update(is_due=False)
    book_adjustment(
        actor=admin, balance=AddressBalance.objects.get(Holding.of(held).select()), amount=7, note=""
    )


def use_bitcoin(bitcoin):
    bitcoin.fund("1")
    for act in (bitcoin.send, lambda: bitcoin.node.pay({bitcoin.address(1): BTC})):
        act()
        bitcoin.mine(1)
        bitcoin.node.reorg(1)
        bitcoin.mine(1)
        bitcoin.mine()


def change_groups(coordinator):
    actor = coordinator.actor
    first = Ceremony.objects.get(request__type="KeyGen")
    coordinator.succeeded(type="Refresh")
    for signer in coordinator.signers[:2]:
        signer.state(first, "erased")
    ceremony = coordinator.started(type="Refresh")
    supervisor.fail_ceremony(ceremony, actor=SYSTEM, reason="A node is offline", blamed=[], final=True)
    coordinator.signers[0].state(ceremony, "abandoned")
    withdrawn = coordinator.request(type="Refresh")
    for decision in ("approve", "withdraw"):
        coordinator.signers[0].decide(withdrawn, decision)

    recovery = group_with_shares(coordinator, "RecoveryGroup", "Dave", "Erin")
    successor = coordinator.new_group(signers=coordinator.join("Fay", "Gus"))
    request = coordinator.request(successor, type="Recovery", source_group_id=str(recovery.pk))
    for signer in coordinator.signers[:2]:
        signer.decide(request, "reject", reason=f"{signer.name} has lost nothing")
    cancel_request(actor=actor, request=request)
    guarded_group_changes.delete_group(actor=actor, group=successor)


def follow_up(coordinator):
    request = coordinator.request(type="Refresh")
    add_comment(actor=coordinator.actor, request=request, text="Ticket 7")
    TssRequest.objects.filter(pk=request.pk).update(created_at=timezone.now() - timedelta(days=1))
    send_due_reminders()
    cancel_request(actor=coordinator.actor, request=request, comment="Nobody has answered")


def plan_changes(coordinator):
    actor, main = coordinator.actor, coordinator.group
    main.refresh_from_db()
    for days in (30, 60):
        vaults.schedule_refresh(actor=actor, group=main, every_days=days)
    (spare,) = coordinator.join("Spare")
    for holder_index, node_id in ((1, spare.node_id), (1, ""), (2, spare.node_id)):
        holder = main.holders.get(index=holder_index)
        guarded_group_changes.replace_holder(
            actor=actor, holder=holder, new_tss_node_id=node_id or holder.node_id
        )


def freeze_and_lift(coordinator):
    """Lift one freeze. Then lift another, while a third that came after the request stays."""

    def freeze(signer):
        word = SignedFreeze(
            str(coordinator.vault.pk), signer.card, time.time_ns() // 10**6, "A laptop is lost"
        )
        freeze_vault(actor=SYSTEM, node=signer.row, word=word.signed_by(signer.sign))

    change = {"type": "PolicyChange", "target_group_id": ""}
    freeze(coordinator.signers[0])
    apply_change(coordinator, **change, policy={"erase_grace": 1000})
    freeze(coordinator.signers[1])
    request = coordinator.request(**change, policy={"erase_grace": 2000})
    freeze(coordinator.signers[2])
    coordinator.start_job(coordinator.approve(request))


def change_nodes(coordinator):
    for name in ("ann", "bob"):
        vaults.assign_node_owner(
            actor=SYSTEM, node=coordinator.signers[0].row, owner=create_member(coordinator, name)
        )
    # The time is ahead, so that the nodes stay online for the rest of the test.
    Node.objects.update(last_seen_at=timezone.now() + timedelta(hours=1))
    node_presence.announce_changes()
    go_offline(coordinator.signers[0].node_id)
    node_presence.announce_changes()


def use_a_wallet(coordinator):
    (signer,), organisation = coordinator.join("Wallet signer"), coordinator.organisation
    environment = environments.create_environment(
        actor=SYSTEM, organisation=organisation, name="Shop", signer=signer.row, custodial=False
    )
    environments.add_issuer(actor=SYSTEM, environment=environment, issuer=embedded_issuer.get_issuer())
    user = WalletTestEnvironment(organisation, signer, environment)
    wallet_id = user.wallet()
    room = user.opened(f"{wallet_id}/refresh")
    user.finish()
    user.call(f"{wallet_id}/keyShares/backup/locations", {"shareSetId": room["shareSetId"], "locations": []})
    user.sync(activated=[each["share_set"] for each in user.sync()["activations"]])
    (recipient,) = ShareSet.objects.get(pk=active_share_set(wallet_id)).client_ids
    user.call(f"{wallet_id}/privateKey/export", {"exportId": recipient})


def lose_an_endpoint(coordinator):
    """Send the one type that nothing emits as a test event, to an endpoint that is gone and to all others."""
    ours, type = {"actor": SYSTEM, "organisation": coordinator.organisation}, "mpc_vaults.deleted"
    with running_receivers() as (gone,):
        gone.answer = lambda request: ReceiverReply(410)
        endpoint = services.create_endpoint(**ours, url=gone.url, subscribed_events=[type])
        services.send_test_event(**ours, type=type)
        deliver(endpoint)


def emit_every_type(pipeline, bitcoin):
    coordinator = pipeline.coordinator
    pay_on_evm(pipeline)
    use_bitcoin(bitcoin)
    follow_up(coordinator)
    for act in (receive_on_evm, change_groups, freeze_and_lift, plan_changes, use_a_wallet, change_nodes):
        act(coordinator)
    lose_an_endpoint(coordinator)
    vaults.update_vault(actor=SYSTEM, vault=coordinator.vault, name="Renamed")
