"""Scenarios that drive a live coordinator with Cobo's SDK.

Run `python -m tests.sdk create` (or `introduce`, `new_vault`, `share`, `webhooks`) in an SDK's virtual
environment, with JSON parameters on standard input; `WebhookClient` and its subclasses list them. The output
is one JSON object: {"version", "results": {step: response}, "types": {step: type}, "errors": {step:
exception}}. Only the host and the response key differ from Cobo's documentation.
"""

import json
import sys
from importlib.metadata import version

from tests.sdk.create import Create
from tests.sdk.introduce import Introduce
from tests.sdk.new_vault import NewVault
from tests.sdk.share import Share
from tests.sdk.webhooks import Webhooks

PARTS: dict[str, type[Create] | type[Introduce] | type[NewVault] | type[Share] | type[Webhooks]] = {
    "create": Create,
    "introduce": Introduce,
    "new_vault": NewVault,
    "share": Share,
    "webhooks": Webhooks,
}


def main() -> None:
    """Run the scenario that the command line names."""
    part = PARTS[sys.argv[1]](json.load(sys.stdin))
    part.run()
    kept = {"results": part.results, "types": part.types, "errors": part.errors}
    json.dump({"version": version("cobo-waas2"), **kept}, sys.stdout, indent=2)


if __name__ == "__main__":
    main()
