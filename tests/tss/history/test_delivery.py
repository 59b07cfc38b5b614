"""How nodes get a vault's history: with requests, in the policy exchange, and from the entries endpoint."""

import json
import time
from datetime import timedelta

import pytest
from django.utils import timezone

from tests.tss.history.sides import BATCH, allow, change_policy, report_version, tip_of
from tests.tss.request_helpers import apply_change, intent, replace_holder, sync_response_for
from tests.tss.simulation import drive_ceremony
from tss import compaction, proofs, retention
from tss.documents import parse_intent
from tss.models import HistoryEntry, PolicyStatement, Proofs, TssRequest, Voter
from tss.nodes import entries, handlers, policies, sync_response
from tss.nodes.last_seen import update_last_seen
from tss.nodes.sync_rows import SyncCursor
from tss.voting.node_decisions import accept_refusal
from vaults.errors import ServiceError
from vaults.policies import parse_policy
from vaults.services import HolderChoice, create_vault
from wire.codec.canonical_json import canonical_bytes
from wire.codec.fields import FieldReader
from wire.history.entry import verify_completed
from wire.node_api.node_request_signature import SIGNATURE_HEADER, sign_request
from wire.policy.policy_statement import SignedPolicyStatement


def call(handler, signer, body):
    now, content = time.time_ns() // 1_000_000, canonical_bytes(body)
    headers = sign_request(
        signer.sign, node_id=signer.node_id, method="POST", path="/", time=now, body=content
    )
    request = handlers.NodeRequest(
        signer.node_id, "/", now, bytes.fromhex(headers[SIGNATURE_HEADER]), content
    )
    return json.loads(json.dumps(handler(request)))


def exchange(keyed, signer, policy=None):
    """Send the statement of a node that knows `policy`, by default that of the KeyGen, and the first Main."""
    key_gen = TssRequest.objects.get(type="KeyGen")
    statement = SignedPolicyStatement(
        vault_id=str(keyed.vault.id),
        node_id=signer.node_id,
        policy_hash=parse_policy(policy or key_gen.policy).hash(),
        main_group_id=str(keyed.group.id),
        main_since=intent(key_gen).not_before,
        groups=(),
        open_ceremony=False,
    )
    return call(policies.handle_policies, signer, {"statement": statement.signed_by(signer.sign).to_json()})


def fetch(keyed, signer, digests, vault=None):
    body = {"vault_id": str((vault or keyed.vault).id), "digests": digests}
    return call(entries.handle_entries, signer, body)["entries"]


def digests_of(changes):
    return [parse_intent(each["intent"]).digest().hex() for each in changes]


def has_news(signer):
    return PolicyStatement.objects.get(node=signer.node_id).has_news


def erase(keyed, group):
    ceremony = keyed.started(group, type="Erase")
    keyed.sign(ceremony)
    drive_ceremony(ceremony)
    return ceremony.request


def test_nodes_are_sent_the_changes_from_the_switch_on(keyed, recovery_group, unproved):
    change_policy(keyed, erase_grace=1000)
    switch = apply_change(keyed, type="PolicyChange", prove_history=True)
    replace_holder(keyed, keyed.signers[1], *keyed.join("Dave"))
    recovery = keyed.succeeded(type="Recovery", source_group_id=str(recovery_group.id))
    after = change_policy(keyed, erase_grace=2000)
    keyed.request(type="Sign", batch=BATCH)
    new = keyed.signers[0]
    [shown] = sync_response_for(new).requests
    for changes in (shown["documents"]["decrees"], exchange(keyed, new, switch.policy)["decrees"]):
        assert digests_of(changes) == [each.digest for each in (switch, recovery, after)]
        assert all(verify_completed(FieldReader(each, "entry")) for each in changes)
    assert digests_of(exchange(keyed, new, switch.new_policy)["decrees"]) == [recovery.digest, after.digest]
    assert exchange(keyed, new, after.new_policy)["decrees"] == []


def test_the_root_goes_with_a_proved_request_and_not_with_a_sign(keyed):
    requests = keyed.request(type="Refresh"), keyed.request(type="Sign", batch=BATCH)
    shown = {
        each["documents"]["intent"]: each["documents"]
        for each in sync_response_for(keyed.signers[0]).requests
    }
    assert [digests_of(shown[each.intent]["decrees"]) for each in requests] == [[tip_of(keyed)], []]


@pytest.mark.parametrize("code", ["unknown_history", "history_conflict"])
def test_a_node_that_lacks_an_entry_gets_the_whole_chain(keyed, code):
    root, change, node = tip_of(keyed), change_policy(keyed, erase_grace=1000), keyed.signers[0]
    earlier = keyed.request(type="Sign", batch=BATCH)
    sync_response_for(node)
    sync_response_for(node, earlier.digest)
    request = keyed.request(type="Refresh")
    assert sync_response_for(node, earlier.digest).requests[0]["documents"]["decrees"] == []
    accept_refusal(node=node.row, value={"digest": request.digest, "code": code, "message": "unknown"})
    assert Voter.objects.get(request=request, node=node.node_id).proofs == Proofs.LACKING
    [again] = sync_response_for(node, earlier.digest).requests
    assert digests_of(again["documents"]["decrees"]) == [root, change.digest]


def test_the_list_has_every_entry_and_no_unproved_request(keyed, signing_group, unproved):
    node = keyed.signers[0]
    change_policy(keyed, **allow("Erase", "Reshare"))
    keyed.succeeded(type="Refresh")
    assert "history" not in exchange(keyed, node)
    holders = [HolderChoice(each.node_id) for each in keyed.signers[:2]]
    listed = []
    for act in (
        lambda: apply_change(keyed, type="PolicyChange", prove_history=True),
        lambda: keyed.succeeded(type="Reshare", holders=holders, threshold=2),
        lambda: keyed.succeeded(
            type="Reshare", holders=[*holders, HolderChoice(keyed.others[0].node_id)], threshold=2
        ),
    ):
        assert not has_news(node)
        listed.append(act().digest)
        assert has_news(node)
        set_hashes = dict(HistoryEntry.objects.values_list("digest", "set_hash"))
        entry_ids = [set_hashes.get(each) or each for each in listed]
        assert exchange(keyed, node)["history"] == entry_ids

    later = timezone.now() + timedelta(days=4000)
    retention.prune(later)
    compaction.compact_next_batch(later)
    removed = keyed.signers[2]
    fetched = fetch(keyed, removed, entry_ids[::-1])
    assert digests_of(fetched) == listed[::-1]
    assert all(verify_completed(FieldReader(each, "entry")) for each in fetched)


def test_an_upgraded_node_is_told_to_fetch_the_list(keyed):
    node = keyed.signers[0]
    report_version("0.4.0", node)
    exchange(keyed, node)
    update_last_seen(node.row, "0.4.0")
    assert not has_news(node)
    update_last_seen(node.row, "0.8.0")
    assert has_news(node)


@pytest.mark.core
def test_only_holders_get_entries_and_only_those_of_their_vault(keyed):
    root, node, sign = tip_of(keyed), keyed.signers[0], keyed.request(type="Sign", batch=BATCH)
    vault = create_vault(actor=keyed.actor, organisation=keyed.organisation, name="B", type="Org-Controlled")
    foreign = keyed.succeeded(keyed.new_group(vault=vault, signers=keyed.join("Dora", "Erin")))
    assert digests_of(fetch(keyed, node, [foreign.digest, sign.digest, "00" * 32, root, root])) == [root]
    for digests, asked, code in (
        ([foreign.digest], vault, 2028),
        ([root] * 21, None, 2006),
        (["x"], None, 2006),
    ):
        with pytest.raises(ServiceError) as caught:
            fetch(keyed, node, digests, asked)
        assert caught.value.code == code


def test_a_response_is_bounded_but_never_empty(keyed, monkeypatch):
    digests = [tip_of(keyed), keyed.succeeded(type="Refresh").digest]
    monkeypatch.setattr(entries, "_MAX_RESPONSE_BYTES", 1)
    assert digests_of(fetch(keyed, keyed.signers[0], digests)) == digests[:1]


@pytest.mark.core
def test_a_node_that_missed_a_proved_erase_gets_it_with_its_proofs(keyed, recovery_group):
    change_policy(keyed, **allow("Erase"))
    old, _ = keyed.others
    request = erase(keyed, recovery_group)
    cursor = SyncCursor(frozenset(), {}, {str(recovery_group.id): 1})
    [shown] = sync_response.build_sync_response(old.row, cursor).erasures
    assert shown["documents"] == proofs.build_historic_documents(TssRequest.objects.get(pk=request.pk))
    assert digests_of(shown["documents"]["decrees"])[-1] == tip_of(keyed)
