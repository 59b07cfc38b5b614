"""Lets a test call Cobo's unmodified Python SDK, with one line of JSON for each call and each result.

The first line has the settings. `tests.live.sdk_bridge` describes the others.
"""

import json
import re
import sys
from typing import Any

import cobo_waas2

from tests.sdk.client import SdkScenario

_APIS = ("WalletsApi", "TransactionsApi", "WalletsMPCWalletsApi", "DevelopersApi", "DevelopersWebhooksApi")


def call(scenario: SdkScenario, method: str, arguments: list[Any], options: dict[str, Any]) -> Any:
    for model in [name for name in options if name[0].isupper()]:
        value = getattr(cobo_waas2, model).from_dict(options.pop(model))
        if method == "parse":
            return value
        options[re.sub("(?<!^)(?=[A-Z])", "_", model).lower()] = value
    api = next(getattr(cobo_waas2, name) for name in _APIS if hasattr(getattr(cobo_waas2, name), method))
    return getattr(api(scenario.client), method)(*arguments, **options)


def main() -> None:
    scenario = SdkScenario(json.loads(input()) | {"nodes": {}})
    for line in sys.stdin:
        try:
            reply = {"result": scenario.keep("call", call(scenario, *json.loads(line)))}
        except cobo_waas2.ApiException as error:
            reply = {"error": error.data.to_dict()}
        print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    main()
