"""Nodes check the group and the replaced request that a client signs. Version 4 requires them (R35)."""

import uuid
from dataclasses import replace

import pytest

from tests.signers.checks.client_requests import (
    AUTO,
    CLIENT,
    FIRST,
    PAYMENT,
    Transfers,
    client_signed_request,
    hash_of,
    unsigned_request,
)
from tests.signers.node_records import no_rule_message
from tests.signers.world import GROUP, now_ms
from tests.wire.signed_requests import forwarded
from wire.signing.fee_bump import build_replacement_batch

pytestmark = [pytest.mark.paired, pytest.mark.security]


class GroupTransfers(Transfers):
    query = ""

    def call(self, path, body, age=0):
        return CLIENT.call(path, {"external_id": "inv-17"} | body, now_ms(), query=self.query)


def bump(world, request, path="1", **body):
    later = unsigned_request(world, build_replacement_batch(request.intent, None, call_off=False))
    call = CLIENT.call(f"/requests/{path}/replace", {"external_id": "inv-17", **body}, now_ms())
    later.calls = [*request.calls, call]
    later.signed_request = forwarded(*later.calls)
    return later


def test_r35_only_the_group_that_the_client_expects_pays_a_transfer(keyed):
    transfers = GroupTransfers(keyed, AUTO)
    transfers.query = f"expected_group_id={uuid.uuid4()}"
    assert "target_group_id: differs" in no_rule_message(
        keyed, transfers.present(PAYMENT, transfers.create(target_group_id=None))
    )
    both = transfers.create(target_group_id=GROUP)
    assert "target_group_id: differs" in no_rule_message(keyed, transfers.present(PAYMENT, both))
    transfers.query = f"expected_group_id={GROUP}"
    created = transfers.create(target_group_id=None)
    assert transfers.is_signed(transfers.present(PAYMENT, created))
    faster = replace(PAYMENT, gas_price=PAYMENT.gas_price * 2)
    assert transfers.is_signed(transfers.present(faster, created, transfers.replace("speed_up")))


def test_r35_a_listed_requester_must_sign_the_group(keyed):
    transfers = Transfers(keyed, AUTO)
    for request in (
        transfers.present(PAYMENT, transfers.create(target_group_id=None)),
        client_signed_request(keyed, FIRST, target_group_id=None),
    ):
        assert "the API client must sign `target_group_id`" in no_rule_message(keyed, request)
    assert transfers.is_signed(transfers.present(PAYMENT, transfers.create(target_group_id=GROUP)))


def test_r35_a_fee_bump_applies_only_to_the_request_that_it_names(keyed):
    transfers = Transfers(keyed, AUTO)
    first = client_signed_request(keyed, FIRST, target_group_id=GROUP)
    assert transfers.is_signed(first)
    cancellation = CLIENT.call("/requests/0/replace", {"external_id": "inv-17", "call_off": True}, now_ms())
    # The client bumps its cancellation, and the coordinator applies that to the payment.
    assert "replaces_hash: differs" in no_rule_message(
        keyed, bump(keyed, first, replaces_hash=hash_of(cancellation))
    )
    assert transfers.is_signed(bump(keyed, first, replaces_hash=hash_of(first.calls[0])))
    unnamed = bump(keyed, first)
    assert "`replaces_hash`" in no_rule_message(keyed, unnamed)
    assert "`replaces_hash`" in no_rule_message(
        keyed, bump(keyed, unnamed, "2", replaces_hash=hash_of(unnamed.calls[1]))
    )
