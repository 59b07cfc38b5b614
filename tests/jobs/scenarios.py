"""One piece of due work for each kind of job.

A scenario gets a source of fixtures, and returns a function that counts how often the work was done.
"""

from django.conf import settings
from django.core import mail
from django.core.management import call_command
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from foundation.events import outbox
from quorate.accounts.services import invitations
from quorate.bitcoin.models import NetworkCursor
from quorate.bulk.planning import start_change
from quorate.deposits.models import ChainCursor, Deposit
from quorate.emails import approver_emails
from quorate.evm import balance_cache
from quorate.evm.scanning import worker as deposit_worker
from quorate.payments.models import BalanceSnapshot, NodeAnswer, RestoreCause
from quorate.restore import state
from quorate.webhooks import services as webhooks
from tests.due_jobs import run_due
from tests.quorate.bitcoin.conftest import BTC
from tests.quorate.deposits.recorded import allocate
from tests.quorate.deposits.sweeping import Customers
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import ETHER
from tests.tss.request_helpers import assign_nodes, create_member, group_with_shares
from tests.tss.simulation import SYSTEM
from tests.vaults.conftest import VAULT_CREATED
from tss.models import Freeze, RequestEvent, TssRequest
from tss.services.guarded_group_changes import delete_group
from vaults.models import Node
from vaults.services import set_email
from wire.signing.transfer_request import EvmCall

_SIGN_REQUESTS = TssRequest.objects.filter(type="Sign")


def start_ceremony(fixture):
    holders = fixture("pipeline").coordinator
    return holders.approved(type="Refresh").ceremonies.count


def drive_ceremony(fixture):
    holders = fixture("pipeline").coordinator
    holders.run(ceremony := holders.started(type="Refresh"))
    return RequestEvent.objects.filter(
        request=ceremony.request_id, kind="transition", state="Succeeded"
    ).count


def evm_transfers(fixture):
    pipeline = fixture("pipeline")
    pipeline.sign(transfer := pipeline.create())
    return lambda: (
        len(pipeline.chain.mempool) * [state for _, state in pipeline.events(transfer)].count("Broadcast")
    )


def evm_balances(fixture):
    vault = fixture("pipeline").coordinator.vault
    settings.QUORATE["ETHEREUM_NODES"].pop(5)
    balance_cache.schedule_refresh(str(vault.pk))
    return BalanceSnapshot.objects.exclude(read_at=None).count


def evm_sweeps(fixture):
    assert Customers(fixture("pipeline")).post().status == 201
    # The first step requests the gas. The next one waits for its approval.
    return _SIGN_REQUESTS.count


def evm_deposits(fixture):
    pipeline = fixture("pipeline")
    settings.QUORATE["ETHEREUM_NODES"].pop(5)
    chain, address = pipeline.chain, allocate(pipeline.coordinator.vault, "customer")
    read_block = chain.eth_getBlockByNumber

    def with_parent(number, full):
        block = read_block(number, full)
        parent = chain.blocks[max(0, int(block["number"], 16) - 1)].hash
        for index, each in enumerate(block["transactions"]):
            each |= {"transactionIndex": hex(index), "type": "0x2"}
        return block | {"parentHash": parent, "logsBloom": f"0x{'00' * 256}"}

    chain.eth_getBlockByNumber, chain.eth_getLogs = with_parent, lambda _: []
    chain.eth_getBalance = lambda owner, _: hex(chain.paid_to(owner))
    chain.eth_getTransactionCount = lambda *_: "0x0"
    chain.eth_call = lambda *_: f"0x{0:064x}"
    deposit_worker.create_cursors()
    ChainCursor.objects.update(is_selective=False)
    run_due(deposit_worker.JOB)
    chain.send_foreign(RECIPIENT, 0, EvmCall(bytes.fromhex(address[2:]), ETHER, b""))
    chain.mine()
    ChainCursor.objects.update(look_at=timezone.now())
    return Deposit.objects.filter(amount=ETHER).count


def bitcoin(fixture):
    network = fixture("bitcoin")
    network.node.pay({network.address(): BTC})
    network.node.mine()
    NetworkCursor.objects.update(look_at=timezone.now())
    return lambda: len(network.events("deposit"))


def cobo_orders(fixture):
    backend = fixture("backend")
    call_command("cobo", "callback", "--url", fixture("receiver").url)
    backend.create()
    return _SIGN_REQUESTS.count


def bulk_changes(fixture):
    holders = fixture("pipeline").coordinator
    parameters = {"vault_ids": [str(holders.vault.pk)]}
    start_change(
        actor=holders.actor, organisation=holders.organisation, type="Refresh", parameters=parameters
    )
    return TssRequest.objects.filter(type="Refresh").count


def restores(fixture):
    fixture("pipeline")
    # The pipeline's other chain never responds, and would keep the state open.
    del settings.QUORATE["ETHEREUM_NODES"][5]
    state.enter_all(SYSTEM, RestoreCause.LOST_COMMITS)
    for node in Node.objects.all():
        NodeAnswer.objects.create(node=node, question=node.restore_question, complete_since=0)
    return lambda: current_rows().filter(act="vault.restore_ended").count()


def webhooks_(fixture):
    organisation, receiver = fixture("pipeline").coordinator.organisation, fixture("receiver")
    webhooks.create_endpoint(
        actor=SYSTEM,
        organisation=organisation,
        url=receiver.url,
        subscribed_events=[VAULT_CREATED],
        description="",
    )
    outbox.emit(organisation_id=str(organisation.pk), type=VAULT_CREATED, data={"data_type": "MPCVault"})
    return lambda: len(receiver.received)


def _add_member(holders, role):
    member = create_member(holders, "ann", role)
    set_email(actor=SYSTEM, user=member.user, email="ann@example.com")
    mail.outbox.clear()
    return member


def request_emails(fixture):
    holders = fixture("pipeline").coordinator
    assign_nodes(_add_member(holders, "approver"), holders.signers[0])
    holders.request(type="Refresh")
    approver_emails.queue_due_emails()
    return lambda: len(mail.outbox)


def freeze_emails(fixture):
    holders = fixture("pipeline").coordinator
    _add_member(holders, "admin")
    Freeze.objects.create(vault=holders.vault, node=holders.signers[0].row, word={}, time=timezone.now())
    approver_emails.queue_due_emails()
    return lambda: len(mail.outbox)


def deletion_emails(fixture):
    holders = fixture("pipeline").coordinator
    _add_member(holders, "admin")
    delete_group(actor=SYSTEM, group=group_with_shares(holders, "RecoveryGroup", "Dora", "Emil"))
    approver_emails.queue_due_emails()
    return lambda: len(mail.outbox)


def invitations_(fixture):
    member = _add_member(fixture("pipeline").coordinator, "approver")
    invitations.invite(actor=SYSTEM, member=member, by_email=True, may_add_node=False)
    return lambda: len(mail.outbox)


SCENARIOS = {
    each.__name__.rstrip("_"): each
    for each in (
        start_ceremony,
        drive_ceremony,
        evm_transfers,
        evm_balances,
        evm_sweeps,
        evm_deposits,
        bitcoin,
        cobo_orders,
        bulk_changes,
        restores,
        webhooks_,
        request_emails,
        freeze_emails,
        deletion_emails,
        invitations_,
    )
}
