"""Tests of the node's one decision: what needs the node itself, and the last check before a share leaves."""

from dataclasses import replace

import pytest

from mpc.certificate import Certificate
from signers.checks import verdict
from signers.checks.node_snapshot import take_snapshot
from signers.errors import RefusalError
from signers.store.tables.shares import Quarantine
from tests.chains.evm_builders import ETH, PAYEE, abi_call, transaction
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.builders import vault_policy
from tests.signers.fake_coordinator import FAILED, SUCCEEDED
from tests.signers.holder_actions import freeze, write_policies
from tests.signers.node_records import logged_codes, stored_record
from tests.signers.sign_requests import text_to_sign
from tests.signers.vault_history import VaultHistory
from tests.signers.world import ASK_POLICY, VAULT, World, now_ms
from tests.wire.batch_builders import evm_batch
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.summaries.changes import list_changes
from wire.summaries.documents import GroupQuorum, ParsedDocuments, VaultContext

FEWER_PEOPLE = "People needed besides the service signers"


def test_the_verdict_depends_on_the_snapshot_alone(keyed: World) -> None:
    node, request = keyed.nodes["a"], text_to_sign(keyed)
    keyed.sync("a")
    checked = node.check(stored_record(keyed, request))
    known = replace(take_snapshot(node.store, node.data_key, checked, node.policy()), load_warnings=tuple)
    node.store.close()
    assert verdict.decide(checked, known) == checked.verdict
    assert verdict.decide(checked, replace(known, fits_notification=False)).action == "node"
    for change, code in (
        ({"now": checked.intent.expires}, "expired"),
        ({"final_state": "Cancelled"}, "already_ended"),
        ({"policy_hash": bytes(32)}, "unknown_policy"),
        ({"source_retired": True}, "source_retired"),
    ):
        with pytest.raises(RefusalError) as caught:
            verdict.decide(checked, replace(known, **change))
        assert caught.value.code == code
    keyed.reopen("a")


@pytest.mark.security
@pytest.mark.parametrize(
    ("batch", "action"),
    [
        (evm_batch(transaction(PAYEE, value=ETH)), "passkey"),
        (SignBatch("ed25519", "none", (BatchItem(bytes(range(32))),)), "node"),
        (evm_batch(transaction(PAYEE, abi_call("drain(uint256)", 1))), "node"),
        (evm_batch(transaction(PAYEE, abi_call("deposit()"), value=ETH)), "node"),
    ],
    ids=["payment", "digest", "unknown call", "unlisted contract"],
)
def test_r33_a_passkey_alone_approves_a_payment_but_not_a_digest_or_an_unlisted_call(
    keyed: World, batch: SignBatch, action: str
) -> None:
    node = keyed.nodes["a"]
    node.add_passkey(Authenticator().credential("key"))
    node.set_method("passkey")
    write_policies(keyed, ASK_POLICY.replace("7", '7\npasskey_alone = ["Sign"]') + "bare_digests = true\n")
    request = keyed.ask.sign(batch)
    keyed.sync("a")
    assert node.check(stored_record(keyed, request)).verdict.action == action


@pytest.fixture(scope="module")
def with_service(tmp_path_factory):
    vault = VaultHistory(tmp_path_factory.mktemp("service"), "abcfghs", {"s": "service"}, is_fixed=True)
    vault.run(vault.key_gen("abc"))
    vault.give_anchor("a", *"fghs")
    vault.run(vault.share_to("fgh", 2, "recovery"), "ab")
    yield vault
    vault.close()


@pytest.mark.security
@pytest.mark.parametrize(
    ("propose", "approvals", "people"),
    [
        (lambda vault: vault.reshare("abs", 2), 2, ("2", "1")),
        (lambda vault: vault.reshare("abcs", 3), 2, None),
        (lambda vault: vault.reshare("abcs", 3), 3, ("3", "2")),
        (lambda vault: vault.reshare("ab", 2), 2, None),
        (lambda vault: vault.share_to("as", 2), 2, ("2", "1")),
        (lambda vault: vault.recover({"c": "s"}), 2, ("2", "1")),
    ],
    ids=["replaces a person", "joins", "replaces a vote", "no service signer", "new group", "recovery"],
)
def test_r1_reducing_the_people_needed_to_use_the_key_raises_an_alarm(
    with_service: VaultHistory, propose, approvals: int, people
) -> None:
    proposal = propose(with_service)
    policy = vault_policy(required_approvals=approvals)
    documents = ParsedDocuments(proposal.intent, proposal.manifest, proposal.source_manifest, policy, None)
    rows = [
        (row.before, row.after) for row in list_changes(documents) if row.what == FEWER_PEOPLE and row.alarm
    ]
    assert rows == ([people] if people else [])
    if approvals == 2:
        assert with_service.judge("a", proposal).by_code == (people is None)


def test_r1_a_recovery_that_keeps_a_known_service_signer_raises_no_alarm(with_service: VaultHistory) -> None:
    proposal, context = with_service.recover({"c": "s"}), VaultContext(old_main=GroupQuorum(2, 3, services=1))
    documents = ParsedDocuments(
        proposal.intent, proposal.manifest, proposal.source_manifest, proposal.policy, None, context
    )
    assert not any(row.alarm for row in list_changes(documents))


@pytest.mark.parametrize(("holders", "alarm"), [("abs", True), ("abcs", False), ("abc", False)])
def test_r1_making_a_service_signer_indispensable_raises_an_alarm(
    with_service: VaultHistory, holders, alarm
) -> None:
    reshare, change = with_service.reshare(holders, 3), with_service.change_policy(required_approvals=3)
    roster = replace(reshare.manifest, threshold=2)
    for documents in (
        ParsedDocuments(reshare.intent, reshare.manifest, reshare.source_manifest, reshare.policy, None),
        ParsedDocuments(change.intent, roster, roster, change.policy, change.new_policy),
    ):
        alarms = [row.what for row in list_changes(documents) if row.alarm]
        assert alarms == ["The group can act without its service signers"] * alarm
    already = ParsedDocuments(reshare.intent, reshare.manifest, reshare.manifest, reshare.policy, None)
    assert not any(row.alarm for row in list_changes(already))


EVENTS = {
    "frozen": freeze,
    "no_rule": lambda world: write_policies(world, "version = 7", "a"),
    "quarantined": lambda world: world.store("a").shares.set_quarantine(
        Quarantine(VAULT, "main", 2, "rolled_back", "create a Refresh request", now_ms())
    ),
    "missing_approval": lambda world: world.store("a").anchors.revoke(VAULT, world.node_id("b")),
}


@pytest.mark.security
@pytest.mark.parametrize("code", EVENTS)
@pytest.mark.parametrize("share", ["signature share", "key share"])
def test_a_node_sends_no_share_if_a_check_fails_after_the_session_started(keyed: World, share, code) -> None:
    request = text_to_sign(keyed) if share == "signature share" else keyed.ask.share_to("ab")
    keyed.approve(request, "a", "b")
    keyed.sync("a", "a")
    if share == "key share":
        keyed.restart("a")
    assert request.ceremony.spoke(1, 0)
    EVENTS[code](keyed)
    keyed.sync(*"bbaaa")
    assert (request.state == SUCCEEDED, request.ceremony.spoke(1, 1)) == (False, False)
    assert code in logged_codes(keyed)


def test_a_completed_request_stays_in_the_history_and_an_ended_attempt_does_not(keyed: World) -> None:
    completed = keyed.run(keyed.ask.refresh(request_id="0"))
    for request_id in ("98", "99"):
        started = keyed.ask.refresh(request_id=request_id)
        keyed.approve(started)
        keyed.sync("a")
        started.ceremony.state = FAILED
        keyed.sync("a", "a")
    rows = keyed.store("a").database.rows("SELECT request_id FROM history ORDER BY number")
    assert [request_id for (request_id,) in rows][1:] == ["0", "99"]
    assert (
        keyed.store("a").history.digests()[0]
        == Certificate.parse(completed.ceremony.certificate).hash().hex()
    )
