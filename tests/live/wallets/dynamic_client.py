"""Calls of Dynamic's generated client, each in its own Node.js process."""

import json
import subprocess
from typing import Any

from tests.live.sdk_runner import javascript, sdk_environment
from tests.live.wallets.wallet_stack import WalletStack


def start_nodejs(coordinator: WalletStack, mode: str, **fields: Any) -> subprocess.Popen[str]:
    process = subprocess.Popen(
        javascript("wallets.js", mode),
        env=sdk_environment(),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert process.stdin is not None
    json.dump({"basePath": f"{coordinator.url}/api/v0", "token": coordinator.token} | fields, process.stdin)
    process.stdin.close()
    return process


def call_sdk(coordinator: WalletStack, method: str, **parameters: Any) -> Any:
    """Call the generated client and return its parsed result."""
    status, body = call_sdk_for_error(coordinator, method, **parameters)
    assert status == 0, (status, body)
    return body


def call_sdk_for_error(
    coordinator: WalletStack, method: str, token: str = "", **parameters: Any
) -> tuple[int, Any]:
    """Call the generated client and return the status and body of its error. The status is 0 on success."""
    given = {"environmentId": coordinator.environment_id, **parameters}
    with start_nodejs(
        coordinator, "call", token=token or coordinator.token, method=method, parameters=given
    ) as process:
        assert process.stdout is not None
        answer = json.loads(process.stdout.read())
    return answer["status"], answer["body"]
