"""Nodes check the group and the replaced request that a client signs. Version 4 requires them (R35)."""

import uuid
from dataclasses import replace
from hashlib import sha256

import pytest

from mpc.signing import SIGN_ECDSA, SIGN_ECDSA_1
from signers.checks.rules.local_policy import parse_policy
from signers.checks.rules.rule_input import RuleInput
from signers.errors import RefusalError
from tests.signers.checks.client_requests import (
    AUTO,
    CLIENT,
    FIRST,
    PAYMENT,
    Transfers,
    client_signed_request,
    unsigned_request,
)
from tests.signers.checks.local_rules import ASK, URL, rules_document
from tests.signers.node_records import no_rule_message
from tests.signers.world import GROUP, now_ms
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import intent
from tests.wire.signed_requests import forwarded
from wire.signing.fee_bump import build_replacement_batch

pytestmark = [pytest.mark.paired, pytest.mark.security]

RULES = {3: AUTO, 4: AUTO.replace("version = 3", "version = 4")}


class GroupTransfers(Transfers):
    query = ""

    def call(self, path, body, age=0):
        return CLIENT.call(path, {"external_id": "inv-17"} | body, now_ms(), query=self.query)


def hash_of(call):
    _, path, _, _, body = call.message.split(b"|", 4)
    return sha256(path + b"|" + body).hexdigest()


def bump(world, request, path="1", **body):
    later = unsigned_request(world, build_replacement_batch(request.intent, None, call_off=False))
    call = CLIENT.call(f"/requests/{path}/replace", {"external_id": "inv-17", **body}, now_ms())
    later.calls = [*request.calls, call]
    later.signed_request = forwarded(*later.calls)
    return later


@pytest.mark.parametrize("version", RULES)
def test_r35_only_the_group_that_the_client_expects_pays_a_transfer(keyed, version):
    transfers = GroupTransfers(keyed, RULES[version])
    transfers.query = f"expected_group_id={uuid.uuid4()}"
    assert "target_group_id: differs" in no_rule_message(
        keyed, transfers.present(PAYMENT, transfers.create())
    )
    both = transfers.create(target_group_id=GROUP)
    assert "target_group_id: differs" in no_rule_message(keyed, transfers.present(PAYMENT, both))
    transfers.query = f"expected_group_id={GROUP}"
    created = transfers.create()
    assert transfers.is_signed(transfers.present(PAYMENT, created))
    faster = replace(PAYMENT, gas_price=PAYMENT.gas_price * 2)
    assert transfers.is_signed(transfers.present(faster, created, transfers.replace("speed_up")))


def test_r35_version_4_requires_the_group(keyed):
    transfers = Transfers(keyed, RULES[4])
    for request in (transfers.present(PAYMENT, transfers.create()), client_signed_request(keyed, FIRST)):
        assert "needs the API client to sign `target_group_id`" in no_rule_message(keyed, request)
    assert transfers.is_signed(transfers.present(PAYMENT, transfers.create(target_group_id=GROUP)))


@pytest.mark.parametrize("version", RULES)
def test_r35_a_fee_bump_applies_only_to_the_request_that_it_names(keyed, version):
    transfers = Transfers(keyed, RULES[version])
    first = client_signed_request(keyed, FIRST, target_group_id=GROUP)
    assert transfers.is_signed(first)
    cancellation = CLIENT.call("/requests/0/replace", {"external_id": "inv-17", "call_off": True}, now_ms())
    # The client bumps its cancellation, and the coordinator applies that to the payment.
    assert "replaces_hash: differs" in no_rule_message(
        keyed, bump(keyed, first, replaces_hash=hash_of(cancellation))
    )
    assert transfers.is_signed(bump(keyed, first, replaces_hash=hash_of(first.calls[0])))
    unnamed = bump(keyed, first)
    if version == 3:
        assert transfers.is_signed(unnamed)
    else:
        assert "`replaces_hash`" in no_rule_message(keyed, unnamed)
        assert "`replaces_hash`" in no_rule_message(
            keyed, bump(keyed, unnamed, "2", replaces_hash=hash_of(unnamed.calls[1]))
        )


@pytest.mark.parametrize(
    ("version", "entries", "is_allowed"),
    [
        (3, {}, True),
        (3, {"allow_old_ecdsa": False}, False),
        (4, {}, False),
        (4, {"allow_old_ecdsa": True}, True),
    ],
)
def test_version_4_refuses_the_old_ecdsa_protocol_unless_it_allows_it(version, entries, is_allowed):
    policy = parse_policy(rules_document(version, ASK, **entries), URL)
    new, old = (
        RuleInput(intent("Sign", sign=evm_batch(FIRST), protocol=each)) for each in (SIGN_ECDSA, SIGN_ECDSA_1)
    )
    assert policy.rule_for(new)
    if is_allowed:
        assert policy.rule_for(old)
    else:
        with pytest.raises(RefusalError, match="allow_old_ecdsa = true"):
            policy.rule_for(old)
