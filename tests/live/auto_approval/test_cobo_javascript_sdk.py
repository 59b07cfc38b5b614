"""Cobo's JavaScript SDK creates and reshares a key on a live stack, with only its base path changed.

Node.js and the SDK come from the environment that bin/campaign stories creates, not from the machine.
"""

import pytest

from tests.live.sdk_runner import (
    SdkOutput,
    assert_documented,
    assert_error,
    assert_keys,
    javascript,
    root_keys,
    run_on_stack,
)
from tests.live.stack import Stack

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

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
def sdk_output(stack: Stack) -> SdkOutput:
    return run_on_stack(stack, javascript("flow.js", "create"))


def test_every_response_has_the_documented_fields(sdk_output: SdkOutput) -> None:
    assert sdk_output.types == TYPES
    assert_documented(sdk_output)


def test_key_gen_succeeds_and_the_vault_shows_the_keys_of_its_nodes(
    stack: Stack, sdk_output: SdkOutput
) -> None:
    assert sdk_output.results["key_gen"]["status"] == "PendingKeyHolderConfirmation"
    assert sdk_output.results["key_gen_end"]["status"] == "Success", sdk_output.results["key_gen_end"]
    assert_keys(stack, sdk_output.results["vault_with_key"], ("alice", "bob", "carol"))


def test_the_list_calls_return_the_created_group_and_request(sdk_output: SdkOutput) -> None:
    (group,) = sdk_output.results["groups"]["data"]
    assert group["key_share_holder_group_id"] == sdk_output.results["group"]["key_share_holder_group_id"]
    assert group["status"] == "Valid"
    assert sdk_output.results["requests"]["data"] == [sdk_output.results["key_gen_end"]]
    assert sdk_output.results["groups"]["pagination"] == {"before": "", "after": "", "total_count": 1}


def test_an_unknown_vault_returns_a_complete_error_body(sdk_output: SdkOutput) -> None:
    assert_error(sdk_output, "unknown_vault", "Object", 2028)


def test_key_gen_from_key_group_gives_a_signing_group_the_same_root_keys(
    stack: Stack, sdk_output: SdkOutput
) -> None:
    vault_id = sdk_output.results["vault"]["vault_id"]
    main_id = sdk_output.results["group"]["key_share_holder_group_id"]
    stack.pin_anchor(vault_id, ["dave"])
    shared = run_on_stack(stack, javascript("flow.js", "share"), vault_id=vault_id, main_id=main_id).results
    assert shared["signing_key_end"]["status"] == "Success", shared["signing_key_end"]
    (group,) = shared["signing_groups"]["data"]
    assert (group["type"], group["status"]) == ("SigningGroup", "Valid")
    assert shared["signing_requests"]["data"] == [shared["signing_key_end"]]
    assert root_keys(shared["vault"]) == root_keys(sdk_output.results["vault_with_key"])
    assert_keys(stack, shared["vault"], ("alice", "dave"))
