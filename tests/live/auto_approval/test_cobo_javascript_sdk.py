"""Cobo's JavaScript SDK creates and reshares a key on a live stack, with only its base path changed.

Node.js and the SDK come from the environment that bin/test creates, not from the machine.
"""

import pytest

from tests.live.sdk_runner import (
    Seen,
    assert_documented,
    assert_error,
    assert_keys,
    drive,
    javascript,
    root_keys,
)
from tests.live.stack import Stack

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

TYPES = {
    "vault": "MPCVault",
    "group": "KeyShareHolderGroup",
    "key_gen": "TSSRequest",
    "key_gen_end": "TSSRequest",
    "vault_with_key": "MPCVault",
    "groups": "ListKeyShareHolderGroups200Response",
    "requests": "ListTssRequests200Response",
}


@pytest.fixture(scope="module")
def seen(stack: Stack) -> Seen:
    return drive(stack, javascript("flow.js", "create"))


def test_every_answer_has_the_documented_fields(seen: Seen) -> None:
    assert seen.types == TYPES
    assert_documented(seen)


def test_key_gen(stack: Stack, seen: Seen) -> None:
    assert seen.results["key_gen"]["status"] == "PendingKeyHolderConfirmation"
    assert seen.results["key_gen_end"]["status"] == "Success", seen.results["key_gen_end"]
    assert_keys(stack, seen.results["vault_with_key"], ("alice", "bob", "carol"))


def test_lists(seen: Seen) -> None:
    (group,) = seen.results["groups"]["data"]
    assert group["key_share_holder_group_id"] == seen.results["group"]["key_share_holder_group_id"]
    assert group["status"] == "Valid"
    assert seen.results["requests"]["data"] == [seen.results["key_gen_end"]]
    assert seen.results["groups"]["pagination"] == {"before": "", "after": "", "total_count": 1}


def test_an_error_has_its_whole_body(seen: Seen) -> None:
    assert_error(seen, "unknown_vault", "Object", 2028)


@pytest.mark.story
def test_key_gen_from_key_group(stack: Stack, seen: Seen) -> None:
    vault_id = seen.results["vault"]["vault_id"]
    main_id = seen.results["group"]["key_share_holder_group_id"]
    stack.pin_anchor(vault_id, ["dave"])
    shared = drive(stack, javascript("flow.js", "share"), vault_id=vault_id, main_id=main_id).results
    assert shared["signing_key_end"]["status"] == "Success", shared["signing_key_end"]
    (group,) = shared["signing_groups"]["data"]
    assert (group["type"], group["status"]) == ("SigningGroup", "Valid")
    assert shared["signing_requests"]["data"] == [shared["signing_key_end"]]
    assert root_keys(shared["vault"]) == root_keys(seen.results["vault_with_key"])
    assert_keys(stack, shared["vault"], ("alice", "dave"))
