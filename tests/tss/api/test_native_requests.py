"""Requests of every type through the native API, and Cobo's types through the compatible API."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from embit.finalizer import finalize_psbt
from embit.psbt import PSBT
from embit.script import Script
from embit.transaction import TransactionOutput

from chains.decoders.solana_message import SolanaMessageFormat
from client.payloads import sign_request
from foundation.audit import throttle
from foundation.events.models import OutboxEvent
from mpc.base58 import b58decode
from mpc.curves import SECP256K1
from mpc.xpub import ExtendedPublicKey
from tests.chains.call_builders import batch_of, user_operation
from tests.chains.decoders.solana_samples import TRANSFER
from tests.chains.eip712_builders import encode_document, permit
from tests.chains.evm_builders import usdc_transfer
from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.fixture_cache import cached_setup
from tests.tss.request_helpers import overwrite_policy
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request, run_job
from tests.vaults.client import ApiReply, Client
from tss import selectors
from tss.ceremonies import supervisor
from tss.job_queue import JobKind
from tss.models import TssRequest
from tss.representation import serialize_request
from vaults import services
from vaults.api.pagination import paginate_without_total
from vaults.scopes import ALL_SCOPES
from verifier.quorate_verify import verify

# The database decides these refusals and orders these pages: both databases have to.


@dataclass
class KeyedApi:
    """An organisation whose Main group has a key, and a client with every right."""

    coordinator: SimulatedCoordinator
    client: Client

    @property
    def requests(self) -> str:
        return f"/vaults/{self.coordinator.vault.id}/requests"

    @property
    def compatible(self) -> str:
        return f"/wallets/mpc/vaults/{self.coordinator.vault.id}/tss_requests"

    def ask(self, **body: Any) -> Any:
        reply = self.client.post(self.requests, body)
        assert reply.status == 201, reply.body
        return reply.json

    def refresh(self) -> Any:
        return self.ask(type="Refresh", target_group_id=str(self.coordinator.group.id))

    def row(self, shown: dict[str, Any]) -> TssRequest:
        return reload_request(TssRequest(pk=shown["tss_request_id"]))


@pytest.fixture
def keyed_api(transactional_db: None) -> KeyedApi:
    return api_for(cached_setup(SimulatedCoordinator.with_key))


def api_for(coordinator: SimulatedCoordinator) -> KeyedApi:
    throttle.reset()
    key = services.generate_api_key(
        actor=SYSTEM, organisation=coordinator.organisation, name="client", scopes=ALL_SCOPES
    )
    return KeyedApi(coordinator, Client(key.secret))


def test_refresh_can_be_created_and_followed_to_success_through_the_api(keyed_api: KeyedApi) -> None:
    made = keyed_api.refresh()
    assert (made["type"], made["state"], made["status"]) == (
        "Refresh",
        "AwaitingApproval",
        "PendingKeyHolderConfirmation",
    )
    path = f"/requests/{made['tss_request_id']}"
    assert keyed_api.client.get(path).json == made
    assert keyed_api.client.get(f"{path}/explain").json["waiting_for"][0]["code"] == "approval_missing"
    coordinator = keyed_api.coordinator
    coordinator.finish(coordinator.start(coordinator.approve(keyed_api.row(made))))
    assert keyed_api.client.get(path).json["status"] == "Success"
    timeline = keyed_api.client.get(f"{path}/timeline").json
    assert timeline["entries"][0]["kind"] == "created"
    intent = keyed_api.client.get(f"{path}/intent").json
    assert intent["digest"] == made["digest"]
    assert intent["intent"]["type"] == "Refresh"
    assert intent["certificate"]
    approvals = keyed_api.client.get(f"{path}/approvals").json
    assert [entry["name"] for entry in approvals["decisions"]] == ["Holder A", "Holder B", "Holder C"]
    assert keyed_api.client.get(f"{path}/evidence").json == {"evidence": []}


def test_sharing_reshare_policy_and_role_requests_succeed_through_the_api(keyed_api: KeyedApi) -> None:
    coordinator = keyed_api.coordinator
    dora, erin = coordinator.join("Dora", "Erin")
    signing = coordinator.new_group(type="SigningGroup", signers=[dora, coordinator.signers[0]])
    main = str(coordinator.group.id)
    sharing = keyed_api.ask(type="KeyGenFromKeyGroup", target_group_id=str(signing.id), source_group_id=main)
    coordinator.finish(coordinator.start(coordinator.approve(keyed_api.row(sharing))))
    reshare = keyed_api.ask(
        type="Reshare",
        target_group_id=main,
        threshold=3,
        holders=[{"tss_node_id": each.node_id, "signer": True} for each in (*coordinator.signers, erin)],
    )
    coordinator.finish(coordinator.start(coordinator.approve(keyed_api.row(reshare))))
    policy = keyed_api.ask(type="PolicyChange", policy={"erase_grace": 0})
    coordinator.approve(keyed_api.row(policy))
    run_job(JobKind.START_CEREMONY, policy["tss_request_id"])
    role = keyed_api.ask(type="RoleChange", target_group_id=str(signing.id), original_main="signing")
    coordinator.approve(keyed_api.row(role))
    run_job(JobKind.START_CEREMONY, role["tss_request_id"])
    states = {
        entry["type"]: entry["state"] for entry in keyed_api.client.get("/requests", "limit=50").json["data"]
    }
    assert states == dict.fromkeys(
        ("KeyGen", "KeyGenFromKeyGroup", "Reshare", "PolicyChange", "RoleChange"), "Succeeded"
    )
    group = keyed_api.client.get(
        f"/wallets/mpc/vaults/{coordinator.vault.id}/key_share_holder_groups/{signing.id}"
    )
    assert group.json["type"] == "MainGroup"


@pytest.mark.parametrize(
    ("body", "error"),
    [
        ({}, (400, 2003, "type")),
        ({"type": "Destroy"}, (400, 2006, "type")),
        # R11: by the policy of a new vault.
        ({"type": "Export"}, (403, 2025, "type")),
        ({"type": "Refresh"}, (400, 2003, "target_group_id")),
        ({"type": "Refresh", "target_group_id": "x"}, (400, 2006, "target_group_id")),
        ({"type": "Refresh", "target_group_id": "MAIN", "threshold": 3}, (400, 2006, "threshold")),
        ({"type": "Refresh", "target_group_id": "MAIN", "threshold": "3"}, (400, 2006, "threshold")),
        (
            {"type": "Refresh", "target_group_id": "MAIN", "source_node_ids": "x"},
            (400, 2006, "source_node_ids"),
        ),
        # No database stores it.
        (
            {"type": "PolicyChange", "policy": {"erase_grace": 0}, "source_node_ids": ["\x00"]},
            (400, 2006, "source_node_ids"),
        ),
        (
            {"type": "Reshare", "target_group_id": "MAIN", "threshold": 2, "holders": [{"tss_node_id": "x"}]},
            (400, 2006, "holders"),
        ),
        ({"type": "Recovery", "target_group_id": "MAIN"}, (400, 2003, "source_group_id")),
        ({"type": "Reshare", "target_group_id": "MAIN", "holders": [1]}, (400, 2006, "holders[0]")),
        ({"type": "Reshare", "target_group_id": "MAIN", "holders": []}, (400, 2003, "holders")),
        ({"type": "PolicyChange"}, (400, 2003, "policy")),
        ({"type": "PolicyChange", "policy": [1]}, (400, 2006, "policy")),
        ({"type": "RoleChange", "target_group_id": "MAIN"}, (400, 2006, "original_main")),
        ({"type": "KeyGen", "target_group_id": "MAIN"}, (400, 2029, "target_group_id")),
        ({"type": "Refresh", "target_group_id": "MAIN", "description": "\u0007"}, (400, 2006, "description")),
    ],
)
def test_errors_name_the_native_fields(
    keyed_api: KeyedApi, body: dict[str, Any], error: tuple[int, int, str]
) -> None:
    main = str(keyed_api.coordinator.group.id)
    body = {name: main if value == "MAIN" else value for name, value in body.items()}
    assert keyed_api.client.post(keyed_api.requests, body).error == error


KEY = {"curve": "secp256k1", "root_key": f"02{1:064x}", "chain_code": "07" * 32}


@pytest.mark.core
@pytest.mark.parametrize(
    ("type", "value", "error"),
    [
        ("Export", None, (400, 2003, "export")),
        ("Export", "x", (400, 2006, "export")),
        ("Export", {"node_id": "x"}, (400, 2003, "export.signing_key")),
        ("Import", None, (400, 2003, "import")),
        ("Import", {"node_id": "x", "keys": []}, (400, 2006, "import.keys")),
        ("Import", {"node_id": "x", "keys": [KEY, KEY]}, (400, 2006, "import.keys")),
        ("Import", {"node_id": "x", "keys": [KEY], "secret": "05"}, (400, 2006, "import.secret")),
        (
            "Import",
            {"node_id": "x", "keys": [KEY | {"root_key": "05"}]},
            (400, 2006, "import.keys[0].root_key"),
        ),
    ],
)
def test_invalid_import_and_export_parameters_are_refused_by_field_name(
    keyed_api: KeyedApi, type: str, value: Any, error: tuple[int, int, str]
) -> None:
    creators = {"Import": ["robot"], "Export": ["robot"]}
    overwrite_policy(keyed_api.coordinator, creators=creators, export_approvals=2)
    body = {"type": type, type.lower(): value}
    assert keyed_api.client.post(keyed_api.requests, body).error == error


def test_export_package_is_refused_for_a_request_of_another_type(keyed_api: KeyedApi) -> None:
    made = keyed_api.refresh()
    assert keyed_api.client.get(f"/requests/{made['tss_request_id']}/export").error == (400, 2029, "")


def test_compatible_endpoints_show_only_cobos_types(keyed_api: KeyedApi) -> None:
    made = keyed_api.refresh()
    listed = keyed_api.client.get(
        keyed_api.compatible, f"key_share_holder_group_id={keyed_api.coordinator.group.id}"
    ).json
    assert [entry["type"] for entry in listed["data"]] == ["KeyGen"]
    assert listed["pagination"]["total_count"] == 1
    path = f"{keyed_api.compatible}/{made['tss_request_id']}"
    assert keyed_api.client.get(path).error == (404, 2028, "")
    assert keyed_api.client.post(f"{path}/cancel").error == (404, 2028, "")


def test_an_empty_list_of_source_nodes_lets_the_coordinator_choose(keyed_api: KeyedApi) -> None:
    """Cobo's Java SDK sends an empty list where its user names no nodes."""
    coordinator = keyed_api.coordinator
    target = coordinator.new_group(type="SigningGroup", signers=coordinator.join("Dora", "Erin"))
    body = {
        "type": "KeyGenFromKeyGroup",
        "target_key_share_holder_group_id": str(target.id),
        "source_key_share_holder_group": {
            "key_share_holder_group_id": str(coordinator.group.id),
            "tss_node_ids": [],
        },
    }
    made = keyed_api.client.post(keyed_api.compatible, body)
    assert made.status == 201
    assert set(made.json["approvals"]["votes"][0]["of"]) == {signer.node_id for signer in coordinator.signers}


def test_cobo_endpoint_creates_a_key_gen_from_key_group_with_the_named_source_nodes(
    keyed_api: KeyedApi,
) -> None:
    coordinator = keyed_api.coordinator
    target = coordinator.new_group(type="SigningGroup", signers=coordinator.join("Dora", "Erin"))
    named = [signer.node_id for signer in coordinator.signers[1:]]
    body = {
        "type": "KeyGenFromKeyGroup",
        "target_key_share_holder_group_id": str(target.id),
        "source_key_share_holder_group": {
            "key_share_holder_group_id": str(coordinator.group.id),
            "tss_node_ids": named,
        },
    }
    made = keyed_api.client.post(keyed_api.compatible, body)
    assert made.status == 201
    assert made.json["source_key_share_holder_group"] == body["source_key_share_holder_group"]
    assert made.json["approvals"]["votes"][0]["of"] == named
    assert keyed_api.client.get(f"{keyed_api.compatible}/{made.json['tss_request_id']}").json == made.json


def test_r29_cobo_endpoint_needs_accept_overlap_for_an_overlapping_recovery_group(
    keyed_api: KeyedApi,
) -> None:
    coordinator = keyed_api.coordinator
    nearly_main = [*coordinator.join("Dora"), *coordinator.signers[:2]]
    target = coordinator.new_group(type="RecoveryGroup", signers=nearly_main)
    body = {
        "type": "KeyGenFromKeyGroup",
        "target_key_share_holder_group_id": str(target.id),
        "source_key_share_holder_group": {"key_share_holder_group_id": str(coordinator.group.id)},
    }
    assert keyed_api.client.post(keyed_api.compatible, body).error[:2] == (400, 2006)
    assert keyed_api.client.post(keyed_api.compatible, body | {"accept_overlap": True}).status == 201


def test_request_lists_are_paged_newest_first_without_a_total_count(keyed_api: KeyedApi) -> None:
    for _ in range(3):
        made = keyed_api.refresh()
        assert (
            keyed_api.client.post(f"/requests/{made['tss_request_id']}/cancel").json["state"] == "Cancelled"
        )
    seen: list[str] = []
    query = "limit=2"
    while True:
        found = keyed_api.client.get("/requests", query).json
        assert set(found["pagination"]) == {"before", "after"}
        seen += [entry["tss_request_id"] for entry in found["data"]]
        if not found["pagination"]["after"]:
            break
        query = f"limit=2&after={found['pagination']['after']}"
    newest_first = TssRequest.objects.order_by("-created_at", "-id").values_list("pk", flat=True)
    assert seen == list(newest_first)


@pytest.mark.parametrize(
    ("query", "types"),
    [
        ("", ["Refresh", "KeyGen"]),
        ("type=KeyGen", ["KeyGen"]),
        ("state=AwaitingApproval", ["Refresh"]),
        ("type=KeyGen&state=AwaitingApproval", []),
        ("state=Succeeded", ["KeyGen"]),
    ],
)
def test_request_lists_are_filtered_by_type_and_state(
    keyed_api: KeyedApi, query: str, types: list[str]
) -> None:
    keyed_api.refresh()
    for path in (keyed_api.requests, "/requests"):
        assert [entry["type"] for entry in keyed_api.client.get(path, query).json["data"]] == types


@pytest.mark.core
def test_request_lists_are_filtered_by_group_and_vault_and_refuse_invalid_filters(
    keyed_api: KeyedApi,
) -> None:
    keyed_api.refresh()
    other = keyed_api.coordinator.new_group(type="SigningGroup")
    get = keyed_api.client.get
    assert len(get(keyed_api.requests, f"group={keyed_api.coordinator.group.id}").json["data"]) == 2
    assert get(keyed_api.requests, f"group={other.id}").json["data"] == []
    assert len(get("/requests", f"vault_id={keyed_api.coordinator.vault.id}").json["data"]) == 2
    unknown = "00000000-0000-4000-8000-000000000002"
    assert get("/requests", f"vault_id={unknown}").error == (404, 2028, "")
    for path, query, field in (
        ("/requests", "vault_id=x", "vault_id"),
        ("/requests", "type=Destroy", "type"),
        ("/requests", "state=Done", "state"),
        (keyed_api.requests, "group=x", "group"),
    ):
        assert get(path, query).error == (400, 2006, field)


def test_retry_and_cancel_work_only_in_the_states_that_allow_them(keyed_api: KeyedApi) -> None:
    made = keyed_api.refresh()
    path = f"/requests/{made['tss_request_id']}"
    assert keyed_api.client.post(f"{path}/retry").error == (400, 2029, "")
    ceremony = keyed_api.coordinator.start(keyed_api.coordinator.approve(keyed_api.row(made)))
    assert keyed_api.client.post(f"{path}/cancel").error == (400, 2029, "")
    supervisor.fail_ceremony(ceremony, actor=SYSTEM, reason="timed out", blamed=[])
    assert keyed_api.client.get(f"{path}/explain").json["retry"]["possible"] is True
    retried = keyed_api.client.post(f"{path}/retry")
    assert (retried.status, retried.json["state"], retried.json["attempt"]) == (201, "Approved", 2)
    cancelled = keyed_api.client.post(f"{path}/cancel")
    assert (cancelled.status, cancelled.json["status"]) == (201, "KeyHolderConfirmationFailed")


@pytest.mark.parametrize(
    ("scopes", "call", "status"),
    [
        (["mpc_key_group.read"], lambda w, i, c: c.get(f"/requests/{i}/explain"), 200),
        (["mpc_key_group.create"], lambda w, i, c: c.get(f"/requests/{i}"), 403),
        (["mpc_key_group.read"], lambda w, i, c: c.post(w.requests, {"type": "Refresh"}), 403),
        (["mpc_key_group.create"], lambda w, i, c: c.post(f"/requests/{i}/cancel"), 403),
        (["mpc_key_group.delete"], lambda w, i, c: c.post(f"/requests/{i}/cancel"), 201),
        (["mpc_key_group.delete"], lambda w, i, c: c.post(f"/requests/{i}/retry"), 403),
    ],
)
def test_request_endpoints_need_the_matching_api_key_scope(
    keyed_api: KeyedApi, scopes: list[str], call: Callable[[KeyedApi, str, Client], ApiReply], status: int
) -> None:
    made = keyed_api.refresh()
    key = services.generate_api_key(
        actor=SYSTEM, organisation=keyed_api.coordinator.organisation, name="other", scopes=scopes
    )
    assert call(keyed_api, made["tss_request_id"], Client(key.secret)).status == status


def test_a_request_list_takes_four_queries_regardless_of_its_length(keyed_api: KeyedApi) -> None:
    """They read the requests, their approvals, their voters and their vaults."""

    class Query:
        @staticmethod
        def query_value(name: str) -> str:
            return ""

        @staticmethod
        def query_int(name: str, default: int, **limits: int) -> int:
            return default

    def queries() -> int:
        rows = selectors.select_requests(keyed_api.coordinator.organisation)
        with CaptureQueriesContext(
            connection,
        ) as captured:
            paginate_without_total(rows, Query(), shape=serialize_request)  # type: ignore[arg-type]
        return len(captured)

    before = queries()
    for number in range(5):
        target = keyed_api.coordinator.new_group(
            type="SigningGroup", signers=keyed_api.coordinator.join(f"{number} a", f"{number} b")
        )
        request = keyed_api.coordinator.request(
            target, type="KeyGenFromKeyGroup", source_group_id=str(keyed_api.coordinator.group.id)
        )
        keyed_api.coordinator.signers[0].decide(request)
    assert queries() == before == 4


# Sign

ITEM = {"message": "00ff", "path": "m/0/7"}
TWEAK = {"scalar": "01" * 32, "x_only": True}


def test_signatures_appear_in_the_request_and_its_receipt_but_not_in_lists_or_events(
    keyed_api: KeyedApi,
) -> None:
    sign = {"scheme": "bip340", "hash": "sha256", "items": [ITEM | {"tweaks": [TWEAK]}, {"message": ""}]}
    asked = keyed_api.ask(type="Sign", sign=sign)
    assert (asked["type"], asked["state"]) == ("Sign", "AwaitingApproval")
    path = f"/requests/{asked['tss_request_id']}"
    assert keyed_api.client.get(path).json["signatures"] == []
    assert keyed_api.client.get(f"{path}/receipt").error == (400, 2029, "")
    keyed_api.coordinator.sign(
        keyed_api.coordinator.start(keyed_api.coordinator.approve(keyed_api.row(asked)))
    )
    made = keyed_api.client.get(path).json["signatures"]
    receipt = keyed_api.client.get(f"{path}/receipt").json
    assert receipt["signatures"] == made
    assert keyed_api.client.get(f"{path}/intent").json.items() <= receipt.items()
    assert [each["path"] for each in made] == ["m/0/7", "m"]
    # Thin everywhere else.
    assert "signatures" not in keyed_api.client.get(keyed_api.requests).json["data"][0]
    assert "signatures" not in OutboxEvent.objects.filter(type__endswith="succeeded").latest("sequence").data


def test_a_signed_solana_transaction_is_returned_ready_to_broadcast(keyed_api: KeyedApi) -> None:
    (sol,) = keyed_api.client.get(
        f"/vaults/{keyed_api.coordinator.vault.id}/addresses", "chain=sol&count=1"
    ).json["addresses"]
    message = TRANSFER.replace(b"\1" * 32, b58decode(sol["address"]))
    items = [{"message": message.hex(), "path": sol["path"]}, ITEM]
    asked = keyed_api.ask(type="Sign", sign={"scheme": "ed25519", "hash": "none", "items": items})
    path = f"/requests/{asked['tss_request_id']}"
    assert keyed_api.client.get(path).json["signed"] == []
    keyed_api.coordinator.sign(
        keyed_api.coordinator.start(keyed_api.coordinator.approve(keyed_api.row(asked)))
    )
    answer = keyed_api.client.get(path).json
    signature = answer["signatures"][0]["signature"]
    assert answer["signed"] == [{"transaction": f"01{signature}{message.hex()}"}, {}]


@pytest.mark.core
def test_the_signatures_of_two_of_the_vaults_solana_keys_give_one_transaction(keyed_api: KeyedApi) -> None:
    coordinator = keyed_api.coordinator
    own = keyed_api.client.get(f"/vaults/{coordinator.vault.id}/addresses", "chain=sol&count=2").json[
        "addresses"
    ]
    keys = (*(b58decode(each["address"]) for each in own), bytes(32))
    complete, partial = (
        SolanaMessageFormat(b"", count, bytes(2), keys, bytes(32), ()).encode().hex() for count in (2, 3)
    )
    items = [
        {"message": message, "path": each["path"]} for each in own[::-1] for message in (complete, partial)
    ]
    asked = keyed_api.ask(type="Sign", sign={"scheme": "ed25519", "hash": "none", "items": items})
    coordinator.sign(coordinator.start(coordinator.approve(keyed_api.row(asked))))
    answer = keyed_api.client.get(f"/requests/{asked['tss_request_id']}").json
    second, _, first, _ = (each["signature"] for each in answer["signatures"])
    assert answer["signed"] == [{"transaction": f"02{first}{second}{complete}"}, {}] * 2


def test_payloads_are_converted_into_the_sign_items_of_the_intent(keyed_api: KeyedApi) -> None:
    path = "m/44/60/0/0/0"
    payment = {"as": "evm", "data": usdc_transfer().hex(), "path": path}
    typed = {"as": "evm-typed", "data": encode_document(permit()).hex(), "path": None}

    def sign(*payloads: dict[str, Any]) -> Any:
        asked = keyed_api.ask(type="Sign", sign={"scheme": "ecdsa", "payloads": payloads})
        return keyed_api.client.get(f"/requests/{asked['tss_request_id']}/intent").json["intent"]["sign"]

    item = {"message": payment["data"], "path": [44, 60, 0, 0, 0], "tweaks": []}
    assert sign(payment) == {"scheme": "ecdsa", "hash": "keccak256", "items": [item]}
    # As wallets have it.
    assert sign(typed | {"data": encode_document(permit()).decode()}) == sign(typed)
    assert sign(payment | {"data": f"0x{payment['data']}"}) == sign(payment)
    both = sign(typed, payment)
    assert both["payloads"] == [typed | {"path": []}, payment | {"path": item["path"]}]
    assert (both["hash"], len(both["items"]), both["items"][1]) == ("keccak256", 2, item)


def test_a_user_operation_from_the_python_client_is_hashed_by_the_coordinator(keyed_api: KeyedApi) -> None:
    document = user_operation()
    in_python = user_operation(callData=bytes.fromhex(document["userOperation"]["callData"][2:]), nonce=7)
    asked = keyed_api.ask(type="Sign", sign=sign_request({"user_operation": in_python})["sign"])
    batch = keyed_api.client.get(f"/requests/{asked['tss_request_id']}/intent").json["intent"]["sign"]
    assert [item["message"] for item in batch["items"]] == [batch_of(document).items[0].message.hex()]


@pytest.mark.core
def test_a_psbt_is_returned_signed_with_its_final_transaction(keyed_api: KeyedApi) -> None:
    """Given in Base64, as wallets save it, without a scheme, by somebody who knows the address alone."""
    root = ExtendedPublicKey.parse(
        keyed_api.coordinator.vault.root_keys.get(curve="SECP256K1").root_extended_public_key, "secp256k1"
    )
    psbt = payment(root, [Coin(10**8, "p2tr")], [(10**7, PAYEE)])
    psbt.inputs[0].taproot_bip32_derivations.clear()
    payload = {"as": "psbt", "data": f" {psbt.to_base64()}\n"}
    asked = keyed_api.ask(type="Sign", sign={"payloads": [payload]})
    path = f"/requests/{asked['tss_request_id']}"
    (kept,) = keyed_api.client.get(f"{path}/intent").json["intent"]["sign"]["payloads"]
    # Nobody needs what taproot signs for anyway.
    assert len(kept["data"]) < 2 * len(psbt.serialize())
    keyed_api.coordinator.sign(
        keyed_api.coordinator.start(keyed_api.coordinator.approve(keyed_api.row(asked)))
    )
    answer = keyed_api.client.get(path).json
    (finished,) = answer["signed"]
    sent = finalize_psbt(PSBT.from_base64(finished["psbt"]))
    assert sent.serialize().hex() == finished["transaction"]
    assert [each.hex() for each in sent.vin[0].witness.items] == [answer["signatures"][0]["signature"]]


def test_a_psbt_with_two_of_the_largest_parents_may_exceed_the_usual_size_of_a_body(
    keyed_api: KeyedApi,
) -> None:
    xpub = keyed_api.coordinator.vault.root_keys.get(curve="SECP256K1").root_extended_public_key
    psbt = payment(ExtendedPublicKey.parse(xpub, "secp256k1"), [Coin(10**8)] * 2, [(10**7, PAYEE)])
    for each in psbt.inputs:
        each.non_witness_utxo.vout += [TransactionOutput(1, Script(bytes(50_000)))] * 2
        each.txid = each.non_witness_utxo.txid()
    payload = {"as": "psbt", "data": psbt.to_base64()}
    assert keyed_api.row(
        keyed_api.ask(type="Sign", external_id="large", sign={"payloads": [payload]})
    ).signed_request
    other = keyed_api.client.post(
        keyed_api.requests, {"type": "Sign", "sign": {"payloads": [payload | {"as": "raw"}]}}
    )
    assert "larger than 262144 bytes" in other.json["error_message"]


@pytest.mark.core
def test_an_oversized_psbt_is_refused_with_the_advice_to_spend_fewer_coins(keyed_api: KeyedApi) -> None:
    root = ExtendedPublicKey("secp256k1", SECP256K1.base_multiply(bytes(31) + b"\1").encoded, bytes(32))
    psbt = payment(root, [Coin(10**8)], [(10**7, PAYEE)])
    psbt.inputs[0].non_witness_utxo.vout += [TransactionOutput(1, Script(bytes(50_000)))] * 5
    payload = {"as": "psbt", "data": psbt.to_base64()}
    reply = keyed_api.client.post(
        keyed_api.requests, {"type": "Sign", "sign": {"scheme": "ecdsa", "payloads": [payload]}}
    )
    assert (reply.json["error_code"], reply.json["field"]) == (2006, "sign.payloads[0].data")
    assert "spend fewer coins in one transaction" in reply.json["error_message"]


PAYLOAD = {"as": "evm-typed", "data": "7b7d"}


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"payloads": []}, (2006, "sign.payloads")),
        ({"items": [ITEM]}, (2006, "sign.items")),
        ({"scheme": "ed25519"}, (2006, "sign.payloads[0].as")),
        ({"scheme": None}, (2003, "sign.scheme")),
        ({"hash": "sha256"}, (2006, "sign.hash")),
        ({}, (2006, "sign.payloads[0].data")),
        ({"payloads": [{"as": "evm"}]}, (2003, "sign.payloads[0].data")),
        ({"payloads": [PAYLOAD | {"as": "eth"}]}, (2006, "sign.payloads[0].as")),
        ({"payloads": [PAYLOAD | {"path": "m/0'"}]}, (2006, "sign.payloads[0].path")),
        ({"payloads": [PAYLOAD | {"as": "psbt"}]}, (2006, "sign.payloads[0].data")),
        ({"payloads": [{"as": "psbt", "data": "cHNidP8BAAA"}]}, (2006, "sign.payloads[0].data")),
    ],
    ids=lambda value: str(value)[:50],
)
def test_an_invalid_payload_is_refused_with_its_field_name(
    keyed_api: KeyedApi, changes: dict[str, Any], error: tuple[int, str]
) -> None:
    sign = {"scheme": "ecdsa", "payloads": [PAYLOAD]} | changes
    reply = keyed_api.client.post(keyed_api.requests, {"type": "Sign", "sign": sign})
    assert (reply.json["error_code"], reply.json["field"]) == error


@pytest.mark.core
def test_r3_attested_addresses_can_be_verified_against_the_node_id_of_one_holder(keyed_api: KeyedApi) -> None:
    path = f"/vaults/{keyed_api.coordinator.vault.id}/addresses"
    answer = keyed_api.client.get(path, "chain=eth&count=1&attest=1").json
    assert "attested" not in keyed_api.client.get(path, "chain=eth&attest=0").json
    _, fault = verify(json.dumps(answer), None, node_id=keyed_api.coordinator.signers[0].node_id)
    assert fault is None, fault


@pytest.mark.core
def test_a_payment_that_is_stuck_is_replaced(keyed_api: KeyedApi) -> None:
    items = [{"message": usdc_transfer().hex(), "path": "m/0"}]
    asked = keyed_api.ask(type="Sign", sign={"scheme": "ecdsa", "hash": "keccak256", "items": items})
    path = f"/requests/{asked['tss_request_id']}/replace"
    assert keyed_api.client.post(path, {}).json["error_code"] == 2029
    TssRequest.objects.filter(pk=asked["tss_request_id"]).update(state="Succeeded")
    assert keyed_api.client.post(path, {"rise": 5}).json["field"] == "rise"
    body = {"call_off": True, "description": "Too late"}
    calls = [keyed_api.client.sign("POST", path, body=body, idempotency_key="k") for _ in range(2)]
    made, again = map(keyed_api.client.send, calls)
    assert again.json == made.json
    assert (made.status, made.json["replaces"]) == (201, asked["tss_request_id"])
    assert made.json["description"] == "Too late"


def test_cobo_lists_show_no_sign_request(keyed_api: KeyedApi) -> None:
    sign = {"scheme": "ed25519", "hash": "none", "items": [ITEM]}
    request_id = keyed_api.ask(type="Sign", sign=sign)["tss_request_id"]
    listed = keyed_api.client.get(
        keyed_api.compatible, f"key_share_holder_group_id={keyed_api.coordinator.group.id}"
    ).json
    assert request_id not in [each["tss_request_id"] for each in listed["data"]]
    assert keyed_api.client.get(f"{keyed_api.compatible}/{request_id}").status == 404


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"scheme": "rsa"}, "sign.scheme"),
        ({"hash": "md5"}, "sign.hash"),
        ({"hash": None}, "sign.hash"),
        ({"items": []}, "sign.items"),
        ({"items": [ITEM] * 65}, "sign.items"),
        ({"items": [ITEM | {"message": "0xff"}]}, "sign.items[0].message"),
        ({"items": [ITEM, ITEM | {"path": "m/0'"}]}, "sign.items[1].path"),
        ({"items": [ITEM | {"path": "m/2147483648"}]}, "sign.items[0].path"),
        ({"items": [ITEM | {"path": "m" + "/0" * 256}]}, "sign.items[0].path"),
        ({"items": [ITEM | {"tweaks": [TWEAK]}]}, "sign.items[0].tweaks"),
        ({"hash": "none", "items": [ITEM]}, "sign.items[0].message"),
    ],
    ids=lambda value: str(value)[:50],
)
def test_invalid_sign_parameters_are_refused_with_their_field_name(
    keyed_api: KeyedApi, changes: dict[str, Any], field: str
) -> None:
    sign = {"scheme": "ecdsa", "hash": "sha256", "items": [ITEM]} | changes
    reply = keyed_api.client.post(keyed_api.requests, {"type": "Sign", "sign": sign})
    assert (reply.status, reply.json["field"]) == (400, field)


HOLDER = {"tss_node_id": "x"}
RULES = {"erase_grace": 0}


@pytest.mark.parametrize(
    ("body", "error"),
    [
        (
            {"sign": {"items": [{"mesage": "00", "derivation_path": "m/0/7"}]}},
            (2006, "sign.items[0].mesage"),
        ),
        ({"sign": {"items": [{"message": None}]}}, (2003, "sign.items[0].message")),
        ({"sign": {"items": [{}]}}, (2003, "sign.items[0].message")),
        (
            {"sign": {"items": [{"message": "00", "derivation_path": "m"}]}},
            (2006, "sign.items[0].derivation_path"),
        ),
        ({"sign": {"items": [ITEM], "hash_algo": "none"}}, (2006, "sign.hash_algo")),
        (
            {"sign": {"items": [ITEM | {"tweaks": [TWEAK | {"xonly": True}]}]}},
            (2006, "sign.items[0].tweaks[0].xonly"),
        ),
        ({"type": "Reshare", "holders": [HOLDER | {"singer": True}]}, (2006, "holders[0].singer")),
        ({"type": "Reshare", "holders": [{"name": "x"}]}, (2003, "holders[0].tss_node_id")),
        ({"type": "PolicyChange", "policy": RULES | {"erase_graze": 0}}, (2006, "policy.erase_graze")),
    ],
    ids=lambda value: str(value)[:60],
)
def test_a_misspelt_nested_field_is_refused(
    keyed_api: KeyedApi, body: dict[str, Any], error: tuple[int, str]
) -> None:
    if "sign" in body:
        body = {"type": "Sign", "sign": {"scheme": "bip340", "hash": "sha256"} | body["sign"]}
    assert keyed_api.client.post(keyed_api.requests, body).error == (400, *error)
    assert not TssRequest.objects.exclude(type="KeyGen").exists()


def test_null_and_omitted_optional_fields_get_their_defaults(keyed_api: KeyedApi) -> None:
    """null counts as absent inside too; what has a default may be left out."""
    item = {"message": "", "path": None, "tweaks": [{"scalar": "01" * 32}]}
    longest = {"message": "", "path": "m" + "/2147483647" * 255}
    sign = {"scheme": "bip340", "hash": "sha256", "items": [item, longest]}
    asked = keyed_api.ask(type="Sign", sign=sign)
    intent = keyed_api.client.get(f"/requests/{asked['tss_request_id']}/intent").json["intent"]
    signed = {"message": "", "path": [], "tweaks": [{"scalar": "01" * 32, "x_only": False}]}
    assert intent["sign"]["items"][0] == signed


def test_a_sign_request_without_the_sign_field_is_refused(keyed_api: KeyedApi) -> None:
    reply = keyed_api.client.post(keyed_api.requests, {"type": "Sign"})
    assert (reply.status, reply.json["field"]) == (400, "sign")


def test_a_vault_is_switched_to_a_proved_history(transactional_db: None) -> None:
    coordinator = SimulatedCoordinator.with_key(proved=False)
    api = api_for(coordinator)
    path = f"/wallets/mpc/vaults/{coordinator.vault.id}"
    assert api.client.get(path).json["history"] == {
        "proved": False,
        "conflict": False,
        "nodes_to_upgrade": [],
    }
    for body in (
        {"type": "Refresh", "prove_history": True},
        {"type": "PolicyChange", "prove_history": "yes"},
    ):
        assert api.client.post(api.requests, body).json["field"] == "prove_history"
    coordinator.start_job(coordinator.approve(api.row(api.ask(type="PolicyChange", prove_history=True))))
    assert api.client.get(path).json["history"]["proved"]
