"""Runs the unmodified SDKs of Cobo and Dynamic against one running demo, and prints a table of the results.

An SDK for the API under /v2 creates a vault, a group and a key that nodes approve, reads lists, and receives
an error. An SDK for the wallet API refreshes a wallet's shares together with the user's device. The demo is
that of bin/quickstart, in a temporary folder.

Exits with status 0 if every SDK that ran passed, and with 1 if one failed, none ran or the demo did not
start.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from quickstart.processes import ROOT, ProcessDied, ProcessSupervisor
from tests.live.sdk_runner import (
    ENVIRONMENTS,
    NODE,
    SdkOutput,
    assert_documented,
    javascript,
    python_sdk,
    root_keys,
    run,
)
from tests.waiting import poll_interval

PASSED, FAILED, NOT_RUN = "passed", "FAILED", "not run"
_PATIENCE_S = 300
# The exceptions that count as a failure of the SDK.
_FAILURES = (AssertionError, LookupError, TypeError, ValueError, OSError, subprocess.SubprocessError)


@dataclass(frozen=True)
class ApiUnderTest:
    """An API that SDKs are tested against.

    `told` extracts the SDK's settings from quickstart.json. `did` checks the SDK's results and returns a
    summary, or raises AssertionError.
    """

    told: Callable[[dict[str, Any]], dict[str, Any]]
    did: Callable[[SdkOutput], str]


@dataclass(frozen=True)
class Client:
    """An SDK to test. `environment` is the folder that bin/_bootstrap.py builds, or None if no lock file has
    it.
    """

    name: str
    version: str
    language: str
    api: ApiUnderTest
    environment: Path | None = None
    command: Sequence[str] = ()


def _custody_settings(record: dict[str, Any]) -> dict[str, Any]:
    lost = record["lost_node"]
    ids = {entry["name"]: entry["tss_node_id"] for entry in record["nodes"]}
    # The running nodes get the names that tests/sdk uses.
    there = [node_id for name, node_id in ids.items() if name != lost]
    return {
        "host": record["base_url"],
        "secret": record["api_secret"],
        "response_key": record["response_public_key"],
        "nodes": {
            **dict(zip(("alice", "bob", "carol", "dave"), there, strict=True)),
            "service": record["service_node_id"],
            "lost": ids[lost],
        },
        "offline": "lost",
    }


def _check_key_generation(seen: SdkOutput) -> str:
    assert_documented(seen)
    results = seen.results
    assert results["key_gen_end"]["status"] == "Success", f"the KeyGen ended as {results['key_gen_end']}"
    keys = root_keys(results["vault_with_key"])
    assert set(keys) == {"SECP256K1", "ED25519"}, f"the vault has the root keys {keys}"
    listed = [each["tss_request_id"] for each in results["requests"]["data"]]
    assert listed == [results["key_gen"]["tss_request_id"]], f"listed are the requests {listed}"
    error = seen.errors["unknown_vault"]
    assert error["error_code"] == 2028, f"for an unknown vault it raised {error}"
    return "vault, group, KeyGen that nodes approved, lists, typed error"


def _check_wallet_refresh(seen: SdkOutput) -> str:
    room, backup, error = seen.results["room"], seen.results["backup"], seen.errors["unknown_wallet"]
    assert backup["walletActive"], f"the new shares are not in use: {backup}"
    assert backup["shareSetId"] == room["shareSetId"], f"in use are other shares than {room}"
    assert error["code"] == "wallet_not_found", f"for an unknown wallet it raised {error}"
    return "wallet found, its shares refreshed with the user's device, typed error"


CUSTODY = ApiUnderTest(_custody_settings, _check_key_generation)
WALLETS = ApiUnderTest(lambda record: record["waas"], _check_wallet_refresh)


def clients() -> list[Client]:
    """Return all SDKs that Cobo and Dynamic publish."""
    packages = json.loads((ROOT / "tests" / "sdk" / "javascript" / "package.json").read_text())[
        "dependencies"
    ]
    cobo, generated, wallet = "@cobo/cobo-waas2", "@dynamic-labs/sdk-api-core", "@dynamic-labs-wallet/core"
    return [
        *(
            Client("cobo-waas2", version, "Python", CUSTODY, ROOT / folder, python_sdk(version, "create"))
            for version, folder in ENVIRONMENTS.items()
        ),
        Client(cobo, packages[cobo], "JavaScript", CUSTODY, NODE, javascript("flow.js", "create")),
        Client("cobo-waas2-go-sdk", "", "Go", CUSTODY),
        Client("com.cobo.waas2:cobo-waas2", "", "Java", CUSTODY),
        *(
            Client(name, packages[name], "JavaScript", WALLETS, NODE, javascript("refresh.js", name))
            for name in (generated, wallet)
        ),
    ]


def attempt(client: Client, record: dict[str, Any]) -> tuple[str, str]:
    """Run one SDK, and return its result with a summary or the reason for the failure."""
    if client.environment is None:
        return NOT_RUN, "no lock in requirements/ brings this client"
    # This file is written last, when the installation is complete.
    if not (client.environment / "quorate.json").exists():
        return NOT_RUN, f"no toolchain: {client.environment.name} could not be made"
    try:
        return PASSED, client.api.did(run(client.command, client.api.told(record)))
    except _FAILURES as error:
        return FAILED, f"{type(error).__name__}: {error}"


def try_all(chosen: Sequence[Client], record: dict[str, Any]) -> int:
    """Run the SDKs and print one table row for each, then the errors of the failures. Return the exit
    code.
    """
    heads = ("client", "version", "language")
    columns = [heads, *((each.name, each.version, each.language) for each in chosen)]
    widths = [max(map(len, column)) for column in zip(*columns, strict=True)]

    def say(result: str, cells: Sequence[str], last: str) -> None:
        aligned = (cell.ljust(width) for cell, width in zip(cells, widths, strict=True))
        print(f"{result:7}", *aligned, last, sep="  ", flush=True)

    say("", heads, "what it did")
    ended = []
    for client, cells in zip(chosen, columns[1:], strict=True):
        result, told = attempt(client, record)
        say(result, cells, "see below" if result == FAILED else told)
        ended.append((result, client, told))
    for result, client, told in ended:
        if result == FAILED:
            print(f"\n{client.name} {client.version}: {told.strip()}", flush=True)
    results = {result for result, _, _ in ended}
    return 0 if PASSED in results and FAILED not in results else 1


@contextmanager
def demo(folder: Path) -> Iterator[dict[str, Any]]:
    """Run the demo until it is ready, and yield its quickstart.json. Raise ProcessDied if it fails."""
    processes = ProcessSupervisor(folder)
    state = folder / "state"
    command = (str(ROOT / "bin" / "quickstart"), "--state", str(state), "--port", "0")
    child = processes.start("demo", command)
    try:
        began = time.monotonic()
        while not (record := _read_demo_state(state)).get("done"):
            processes.check()
            waited = time.monotonic() - began
            if waited > _PATIENCE_S:
                raise ProcessDied(f"not ready in {_PATIENCE_S} s:\n{child.log_tail()}")
            time.sleep(poll_interval(waited))
        yield record
    finally:
        # The demo has to stop a dozen child processes, and `stop` would not wait that long.
        child.process.terminate()
        child.process.wait(60)


def _read_demo_state(state: Path) -> dict[str, Any]:
    file = state / "quickstart.json"
    found: dict[str, Any] = json.loads(file.read_text()) if file.exists() else {}
    return found


def main() -> int:
    argparse.ArgumentParser(
        prog="bin/campaign clients", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    ).parse_args()
    print("Starting a demo for them ...", flush=True)
    try:
        with tempfile.TemporaryDirectory(prefix="quorate-clients-") as folder, demo(Path(folder)) as record:
            return try_all(clients(), record)
    except ProcessDied as error:
        print(f"bin/campaign clients: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
