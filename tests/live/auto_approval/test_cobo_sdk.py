"""Two versions of Cobo's Python SDK create keys on a live stack. Only host and response key differ."""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.live.sdk_runner import (
    VERSIONS,
    SdkOutput,
    assert_documented,
    assert_error,
    assert_keys,
    python_sdk,
    run_on_stack,
)
from tests.live.stack import Stack

pytestmark = pytest.mark.timeout(600)

OFFLINE = "erin"


@pytest.fixture(scope="module")
def quiet_stack(stack: Stack) -> Iterator[Stack]:
    """A stack with one node offline, so that a request that waits for it can be cancelled without a race."""
    stack.kill(f"node-{OFFLINE}")
    yield stack
    stack.restart(f"node-{OFFLINE}")


@pytest.fixture(scope="module", params=VERSIONS)
def sdk_output(quiet_stack: Stack, request: pytest.FixtureRequest) -> SdkOutput:
    return run_on_stack(quiet_stack, python_sdk(request.param, "create"), offline=OFFLINE)


@pytest.fixture(scope="module")
def results(sdk_output: SdkOutput) -> dict[str, Any]:
    return sdk_output.results


def test_every_response_has_its_documented_type(sdk_output: SdkOutput) -> None:
    assert f"SDK {sdk_output.version} project" == sdk_output.results["project"]["name"]
    assert_documented(sdk_output)
    expected = {
        "api_key_info": "GetApiKeyInfo200Response",
        "service_holders": "list of KeyShareHolder",
        "project": "MPCProject",
        "project_read": "MPCProject",
        "project_updated": "MPCProject",
        "projects": "ListMpcProjects200Response",
        "vault": "MPCVault",
        "vault_read": "MPCVault",
        "vault_updated": "MPCVault",
        "vaults": "ListMpcVaults200Response",
        "group": "KeyShareHolderGroup",
        "group_read": "KeyShareHolderGroup",
        "groups": "ListKeyShareHolderGroups200Response",
        "holders": "ListKeyShareHolders200Response",
        "holder": "KeyShareHolder",
        "key_gen": "TSSRequest",
        "key_gen_end": "TSSRequest",
        "requests": "ListTssRequests200Response",
        "cancelled": "TSSRequest",
        "group_deleted": "DeleteKeyShareHolderGroupById201Response",
    }
    assert expected.items() <= sdk_output.types.items()


def test_the_sdk_reads_the_api_key_info_and_the_service_holder(stack: Stack, results: dict[str, Any]) -> None:
    assert results["api_key_info"]["key"] == stack.setup["api_public_key"]
    assert results["api_key_info"]["curve_type"] == "ED25519"
    (service,) = results["service_holders"]
    assert service["tss_node_id"] == stack.node_ids["service"]
    assert service["type"] == "Cobo"


def test_a_project_can_be_created_read_renamed_and_listed(results: dict[str, Any]) -> None:
    project = results["project"]
    assert (project["participants"], project["threshold"]) == (3, 2)
    assert results["project_read"] == project
    assert results["project_updated"] == project | {"name": f"{project['name']} renamed & more/é"}
    assert results["project_updated"] in results["projects"]["data"]
    assert results["user_vaults"]["data"] == [results["user_vault"]]


def test_a_vault_can_be_renamed_and_the_vault_list_paged_in_both_directions(results: dict[str, Any]) -> None:
    vault = results["vault"]
    assert vault["type"] == "Org-Controlled"
    assert not vault.get("root_pubkeys")
    assert results["vault_read"] == results["vault_updated"]
    assert results["vault_read"]["name"].endswith(" renamed é/&")
    first, second = results["vaults_first_page"], results["vaults_second_page"]
    total = results["vaults"]["pagination"]["total_count"] + 1
    assert first["pagination"]["total_count"] == second["pagination"]["total_count"] == total
    assert first["data"][0]["vault_id"] != second["data"][0]["vault_id"]
    assert results["vaults_back"]["data"] == first["data"]


def test_a_new_group_and_its_holders_can_be_read_and_listed(stack: Stack, results: dict[str, Any]) -> None:
    group = results["group"]
    assert (group["type"], group["status"]) == ("MainGroup", "New")
    assert (group["participants"], group["threshold"]) == (3, 2)
    assert not group.get("tss_key_share_groups")
    assert results["group_read"] == group
    assert results["groups"]["data"] == [group]
    ids = [holder["tss_node_id"] for holder in results["holders"]["data"]]
    assert ids == [stack.node_ids[name] for name in ("alice", "bob", "carol")]
    assert results["holder"]["online"] is True


def test_key_gen_succeeds_and_makes_the_group_valid_on_both_curves(
    stack: Stack, results: dict[str, Any]
) -> None:
    made, ended = results["key_gen"], results["key_gen_end"]
    assert made["status"] == "PendingKeyHolderConfirmation"
    assert ended["status"] == "Success", ended
    assert results["requests"]["data"] == [ended]
    assert_keys(stack, results["vault_with_key"], ("alice", "bob", "carol"))
    group = results["group_with_key"]
    assert group["status"] == "Valid"
    assert {entry["curve"] for entry in group["tss_key_share_groups"]} == {"SECP256K1", "ED25519"}
    assert all(len(entry["tss_key_share_group_id"]) == 20 for entry in group["tss_key_share_groups"])


def test_3_of_5_key_gen_with_the_service_signer_succeeds(stack: Stack, results: dict[str, Any]) -> None:
    assert results["service_group"]["participants"] == 5
    assert results["service_group"]["threshold"] == 3
    assert results["service_key_gen_end"]["status"] == "Success", results["service_key_gen_end"]
    assert_keys(stack, results["service_vault_with_key"], ("alice", "bob", "carol", "dave", "service"))


def test_a_cancelled_request_has_the_status_key_holder_confirmation_failed(results: dict[str, Any]) -> None:
    # Cobo reports a successful cancellation as Success. Later reads show the request's own status.
    assert results["cancelled"]["status"] == "Success"
    assert results["cancelled_read"]["status"] == "KeyHolderConfirmationFailed"


def test_a_group_without_a_key_can_be_deleted(results: dict[str, Any]) -> None:
    assert results["group_deleted"] == {"submitted": True}
    assert results["groups_after_delete"]["data"] == []


@pytest.mark.parametrize(
    ("step", "kind", "code"),
    [
        ("key_gen_with_source", "BadRequestException", 2006),
        ("key_gen_twice", "BadRequestException", 2029),
        ("second_open_request", "BadRequestException", 2029),
        ("group_in_use", "BadRequestException", 2029),
        ("cancelled_twice", "BadRequestException", 2029),
        ("name_taken", "BadRequestException", 2040),
        ("no_body", "BadRequestException", 2003),
        ("unknown_vault", "NotFoundException", 2028),
        ("odd_id", "NotFoundException", 2028),
        ("threshold", "BadRequestException", 2006),
    ],
)
def test_errors_raise_the_matching_sdk_exception_with_their_code(
    sdk_output: SdkOutput, step: str, kind: str, code: int
) -> None:
    assert_error(sdk_output, step, kind, code)
