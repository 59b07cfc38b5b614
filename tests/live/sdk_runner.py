"""Helpers that run tests/sdk in an SDK's virtual environment and check responses against Cobo's
documentation.
"""

import json
import os
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import pytest

from bin._typescript import provide_packages
from quickstart.processes import ROOT
from tests.live.stack import Stack

# The virtual environment of each SDK version (bin/_bootstrap.py). 1.40 parses errors differently from later
# versions.
ENVIRONMENTS = {"1.46.0": ".venv-cobo-waas2", "1.40.0": ".venv-cobo-waas2-140"}
NEWEST, OLDER = ENVIRONMENTS
VERSIONS = (NEWEST, pytest.param(OLDER, marks=pytest.mark.story))
# The project's own Node.js and packages, not those of the machine.
NODE = ROOT / ".venv-node"
SCRIPTS = ROOT / "tests" / "sdk" / "javascript"

_HOLDER = {"name", "tss_node_id", "type", "online", "signer", "status"}
_GROUP = {
    "key_share_holder_group_id",
    "type",
    "key_share_holders",
    "participants",
    "threshold",
    "status",
    "created_timestamp",
}
_PAGE = {"data", "pagination"}
# The required fields of each response type. Fields that Cobo documents as optional are omitted.
FIELDS = {
    "GetApiKeyInfo200Response": {"name", "curve_type", "key", "created_timestamp", "updated_timestamp"},
    "MPCProject": {"project_id", "org_id", "name", "participants", "threshold", "created_timestamp"},
    "MPCVault": {"vault_id", "name", "type", "created_timestamp"},
    "KeyShareHolder": _HOLDER,
    "list of KeyShareHolder": _HOLDER,
    "KeyShareHolderGroup": _GROUP,
    "TSSRequest": {
        "tss_request_id",
        "target_key_share_holder_group_id",
        "type",
        "status",
        "description",
        "created_timestamp",
    },
    "DeleteKeyShareHolderGroupById201Response": {"submitted"},
    "ListMpcProjects200Response": _PAGE,
    "WebhookEndpoint": {
        "endpoint_id",
        "url",
        "subscribed_events",
        "status",
        "created_timestamp",
        "description",
    },
    "WebhookEvent": {"event_id", "url", "created_timestamp", "type", "data", "status"},
    "ListWebhookEndpoints200Response": _PAGE,
    "ListWebhookEvents200Response": _PAGE,
    "ListWebhookEventLogs200Response": _PAGE,
    "ListCallbackMessages200Response": _PAGE,
    "list of ListWebhookEventDefinitions200ResponseInner": {"event_type", "description"},
    "TriggerTestWebhookEvent201Response": {"triggered"},
    "RetryWebhookEventById201Response": {"retried"},
    "ListMpcVaults200Response": _PAGE,
    "ListKeyShareHolderGroups200Response": _PAGE,
    "ListKeyShareHolders200Response": _PAGE,
    "ListTssRequests200Response": _PAGE,
}


@dataclass(frozen=True)
class SdkOutput:
    """The results, result types and exceptions of an SDK scenario, by step."""

    version: str
    results: dict[str, Any]
    types: dict[str, str]
    errors: dict[str, Any]


def python_sdk(version: str, part: str) -> tuple[str, ...]:
    """Return the command that runs a scenario of tests/sdk with the SDK of `version`."""
    return (str(ROOT / ENVIRONMENTS[version] / "bin" / "python"), "-m", "tests.sdk", part)


def javascript(script: str, part: str) -> tuple[str, ...]:
    """Return the command that runs a scenario of a script in tests/sdk/javascript."""
    return (str(NODE / "bin" / "node"), str(SCRIPTS / script), part)


def sdk_environment() -> dict[str, str]:
    """Return the environment in which the scripts find the SDKs, which the first call installs."""
    return os.environ | {"NODE_PATH": str(provide_packages(SCRIPTS))}


def run(command: Sequence[str], parameters: dict[str, Any]) -> SdkOutput:
    """Run the SDK scenario and return its results. Raises AssertionError with its output if it fails."""
    done = subprocess.run(
        command,
        input=json.dumps(parameters),
        cwd=ROOT,
        env=sdk_environment(),
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return SdkOutput(**json.loads(done.stdout))


def run_on_stack(stack: Stack, command: Sequence[str], **parameters: Any) -> SdkOutput:
    """Run an SDK scenario against the stack."""
    common = {
        "host": f"{stack.url}/v2",
        "secret": stack.setup["api_secret"],
        "response_key": stack.response_key,
        "nodes": stack.node_ids,
    }
    return run(command, common | parameters)


def assert_documented(seen: SdkOutput) -> None:
    """Assert that every response has a documented type and that type's fields."""
    for step, type_name in seen.types.items():
        answer = seen.results[step]
        for item in answer if isinstance(answer, list) else [answer]:
            missing = FIELDS[type_name] - set(item)
            assert not missing, f"{step}, {type_name}: {missing} are missing"


def assert_error(seen: SdkOutput, step: str, kind: str, code: int) -> None:
    """Assert that the SDK raised its typed exception with the whole error body, as it does for a signed
    response.
    """
    error = seen.errors[step]
    assert (error["type"], error["error_code"]) == (kind, code), error
    assert error["error_message"]
    assert len(error["error_id"]) == 32


def root_keys(vault: dict[str, Any]) -> dict[str, str]:
    """Return the root extended public key of each curve, as the coordinator reports it."""
    return {entry["curve"]: entry["root_pubkey"] for entry in vault.get("root_pubkeys") or []}


def assert_keys(stack: Stack, vault: dict[str, Any], members: tuple[str, ...]) -> None:
    """Assert that the vault shows both root keys, and that every member's store has the same ones (R3)."""
    keys = root_keys(vault)
    assert set(keys) == {"SECP256K1", "ED25519"}
    for name in members:
        assert {(vault["vault_id"], curve, key) for curve, key in keys.items()} <= stack.stored_keys(name)
