"""Many Refreshes are restored in linear time, and keep no new holder out."""

import time
from dataclasses import replace
from secrets import token_bytes
from unittest.mock import Mock

import pytest
from django.db import transaction

from mpc.certificate import Certificate, activated_message, prepared_message
from signers.coordinator import responses
from signers.store.tables.held_keys import open_share
from tests.campaigns.size import scaled
from tests.tss.real_vaults import coordinator, current_main_group
from tests.tss.restore.helpers import add_nodes, send, stored_entry, sync
from tss import history, proofs
from tss.models import ShareSet, TssRequest
from tss.nodes import catch_up, entries
from tss.restore import refreshes
from tss.sync import proof_cache
from vaults.models import Vault
from vaults.services import HolderChoice
from wire.ceremonies.ceremony_context import session_context
from wire.history.proofs import prove_dealing, prove_holding
from wire.holders.manifest import Manifest
from wire.intents.intent import GroupReference, Intent, RetiredSets
from wire.votes.approval import NodeApproval

__all__ = ["coordinator"]


def refresh(coordinator):
    request = coordinator.succeed("Refresh", current_main_group(coordinator))
    sync(coordinator)
    return stored_entry(coordinator, "Alice", request)


def continue_line(coordinator, last, count):
    """Yield valid Refreshes after the Refresh `last`. They need no ceremony, because they keep the shares."""
    nodes = {each.identity.node_id: each for each in coordinator.nodes.values()}
    opened = (open_share(x.store.shares.active()[0], key, x.data_key) for key, x in nodes.items())
    shares = sorted(opened, key=lambda each: each.index)
    for _ in range(count):
        old, source = Certificate.parse(last.certificate), Manifest.parse(last.manifest.encode())
        target, before = replace(source, epoch=source.epoch + 1), Intent.parse(last.intent.encode())
        intent = replace(
            before,
            request_id=str(int(before.request_id) + 1),
            nonce=token_bytes(32),
            source=GroupReference.of(source, old.hash()),
            target=GroupReference.of(target, old.hash()),
            retires=(RetiredSets(source.group_id, source.epoch, old.hash()),),
        )
        new = replace(old.statement, context=session_context(intent, target, source, 1, source.node_ids[:2]))
        prepared = tuple(nodes[each].identity.sign(prepared_message(new)) for each in source.node_ids)
        activated = tuple(
            nodes[each].identity.sign(activated_message(new, prepared)) for each in source.node_ids
        )
        votes = (replace(NodeApproval.from_json(each), digest=intent.digest()) for each in last.decisions)
        last = replace(
            last,
            intent=intent.encode().decode(),
            manifest=target.encode().decode(),
            source_manifest=last.manifest,
            decisions=tuple(each.signed_by(nodes[each.node_id].identity.sign).to_json() for each in votes),
            certificate=Certificate(new, prepared, activated).encode(),
            named=(last.certificate,),
            proofs=(
                *(prove_dealing(replace(each, statement=old.statement), new) for each in shares[:2]),
                *(prove_holding(replace(each, statement=new), new) for each in shares),
            ),
        )
        yield last


def restore(coordinator, uploads):
    assert [code for each in uploads for code in send(coordinator, "Alice", each)] == []


def test_a_run_of_refreshes_is_restored_and_served_without_reading_the_whole_history(
    coordinator, monkeypatch
):
    line = list(continue_line(coordinator, refresh(coordinator), 6))
    monkeypatch.setattr(history, "compute_state", compute := Mock(wraps=history.compute_state))
    monkeypatch.setattr(refreshes, "parse_intent", parse := Mock(wraps=refreshes.parse_intent))
    restore(coordinator, line)
    assert (current_main_group(coordinator).epoch, compute.call_count, parse.call_count) == (8, 0, 13)

    monkeypatch.setattr(catch_up, "MAX_CERTIFICATES", 2)
    monkeypatch.setattr(catch_up, "load_certificate_chain", load := Mock(wraps=proofs.load_certificate_chain))
    active = ShareSet.objects.get(active=True)
    page = catch_up.load_missing_certificates([active], {str(active.group_id): 2})
    assert (page, load.call_args.args[0]) == (tuple(x.certificate for x in line[:2]), [line[1].entry_id])


def test_the_rows_are_those_of_the_whole_state_also_with_gaps_and_rivals(coordinator, monkeypatch):
    line = list(continue_line(coordinator, refresh(coordinator), 4))
    line += continue_line(coordinator, line[0], 1)

    def trace(order):
        dump, rows = transaction.savepoint_create(), []
        for position in order:
            restore(coordinator, [line[int(position)]])
            rows += [
                set(ShareSet.objects.values_list("certificate_hash", "active", "group__epoch")),
                set(TssRequest.objects.values_list("digest", "state")),
                Vault.objects.get().history_conflict,
            ]
        transaction.savepoint_rollback(dump)
        return rows

    orders = ("0124", "1230", "3012", "0412")
    appended = list(map(trace, orders))
    monkeypatch.setattr(refreshes, "append_refresh", lambda *_: False)
    assert appended == list(map(trace, orders))


def test_a_holder_joins_a_history_that_exceeds_the_limits_of_a_response(coordinator, monkeypatch):
    for _ in range(2):
        refresh(coordinator)
    for module, name in (
        (responses, "MAX_LISTED_ENTRIES"),
        (entries, "MAX_LISTED_ENTRIES"),
        (proof_cache, "MAX_CERTIFICATES"),
        (catch_up, "MAX_CERTIFICATES"),
        (proofs, "MAX_CHAIN"),
    ):
        monkeypatch.setattr(module, name, 1)
    monkeypatch.setattr(
        responses.PolicySyncResponse, "from_json", parse := Mock(wraps=responses.PolicySyncResponse.from_json)
    )
    add_nodes(coordinator, "Dave")
    holders = [HolderChoice(coordinator.nodes[name].identity.node_id) for name in ("Alice", "Bob", "Dave")]
    request = coordinator.ask("Reshare", current_main_group(coordinator), holders=holders, threshold=2)
    assert proofs.build_documents(request)["certificates"] == []
    assert coordinator.run(request).state == "Succeeded", coordinator.logs()["Dave"]
    assert len(coordinator.nodes["Dave"].store.history.entries(str(coordinator.vault.pk))) >= 3
    assert max(len(call.args[0]["certificates"]) for call in parse.call_args_list) <= 1


@pytest.mark.campaign
@pytest.mark.timeout(3600)
def test_1000_refreshes_are_restored_without_computing_the_state(coordinator, monkeypatch):
    batch = [refresh(coordinator)]
    monkeypatch.setattr(history, "compute_state", compute := Mock(wraps=history.compute_state))
    size = scaled(200)
    for _ in range(5):
        batch, start = list(continue_line(coordinator, batch[-1], size)), time.process_time()
        restore(coordinator, batch)
        print(
            f"{size} more entries: {time.process_time() - start:.1f} s of processor time without the database"
        )
    assert (current_main_group(coordinator).epoch, compute.call_count) == (5 * size + 2, 0)
