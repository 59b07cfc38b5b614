"""The tour's vault, with a payment and then a Recovery that both wait for the demo's user.

The progress is kept in tour.json, which the tour's page displays.
"""

from collections.abc import Callable, Mapping
from contextlib import closing
from functools import partial
from typing import Any

from client import QuorateError
from quickstart.errors import DemoFailed
from quickstart.nodes import DemoNode
from quickstart.processes import python_command
from quickstart.tour.nodes import EVALUATOR, LOST
from quickstart.transfers import UNPAID_STATES, ExampleTransfers
from quickstart.vault_steps import TIMEOUT_S, ScenarioStep, VaultSteps
from signers.workflow.node import open_store

TOUR_VAULT = "Operations"
_MAIN, _SPARE = (EVALUATOR, "dave", LOST), "erin"
_GROUPS = (
    # The evaluator can request payments only if the other holder is a person (R14).
    ("signing_group_id", "SigningGroup", ("dave", EVALUATOR)),
    ("recovery_group_id", "RecoveryGroup", ("service", "dave", "erin")),
)
_DEPOSIT_WEI = 5 * 10**18
# Without a limit, a request that always fails at once would be repeated every second.
_MAX_REQUESTS = 20


class Tour(VaultSteps):
    """The life of the vault Operations. After `prepare`, `link` opens the tour's page."""

    link = ""
    _submitted = 0

    def running_nodes(self) -> list[DemoNode]:
        return [self._nodes[name] for name in (EVALUATOR, LOST) if name != self._record.data.get("lost_node")]

    def prepare(self, environment: Mapping[str, str]) -> None:
        """Create whatever is missing, and start the page. `environment` has the coordinator's settings."""
        link_file = self._record.path.with_name("tour-link")
        link_file.unlink(missing_ok=True)
        node = self._nodes[EVALUATOR]
        paths = map(str, (node.folder, self._record.path, link_file))
        self._processes.start("tour", python_command("-m", "quickstart.tour.page", *paths), environment)
        if not self._record.data.get("ready"):
            self._make_keys()
            node.write_policy("ask")
            # A real holder names the vault while pairing, which the demo skips.
            with closing(open_store(node.folder)) as store:
                store.vault_names.set(self.vault_id, TOUR_VAULT)
            # A real holder reads the policy while approving the key, which a rule has done here.
            node.run_command("vault-policy", "confirm", self.vault_id, "--yes")
            self._add_funds()
            self._record.update(ready=True)
        self._record.update(has_chain=isinstance(self._example_payments(), ExampleTransfers))
        self.advance()
        self._processes.wait_for(link_file.exists, "the tour's page to start", TIMEOUT_S)
        self.link = link_file.read_text()

    def advance(self) -> None:
        """Record the progress of the open request, and submit the next one when it is due."""
        problem = ""
        try:
            if self._follow("payment", lambda: self._example_payments().submit(allowed=True)):
                self._lose_a_node(LOST)
                self._follow("recovery", self._find_or_request_recovery)
        except (DemoFailed, QuorateError) as error:
            # The user may have frozen or changed the vault. The next call tries again.
            problem = str(error)
        self._record_change("problem", problem)

    def _make_keys(self) -> None:
        main = "main_group_id"
        self._make_vault(TOUR_VAULT)
        self._make_group(main, "MainGroup", _MAIN)
        key_gen = partial(self._create_request, "KeyGen", main, "Key of the tour's vault")
        self._run_step(ScenarioStep("key_gen", "KeyGen: generate its key", _MAIN, _MAIN, main, key_gen))
        self._distribute_anchor(_MAIN)
        for group, kind, holders in _GROUPS:
            self._make_group(group, kind, holders)
            title = f"KeyGenFromKeyGroup: create the shares of its {kind.replace('Group', ' group')}"
            self._run_step(ScenarioStep(kind, title, holders, holders, group, self._reshare_from_main(group)))

    def _add_funds(self) -> None:
        """Fund the vault's first address, and let a customer make a deposit."""
        if self._chain is None:
            return
        self._example_payments().prepare()
        customer = {"external_id": "customer-1041", "label": "Example customer"}
        address = self._api.post(f"/vaults/{self.vault_id}/addresses", customer)["address"]
        self._chain.fund(address, _DEPOSIT_WEI)

    def _find_or_request_recovery(self) -> str:
        """Return the id of the Recovery, which an interrupted run or the user may already have requested."""
        path, group = f"/vaults/{self.vault_id}/requests", self._record.data["main_group_id"]
        for request in self._api.get(path, group=group)["data"]:
            if request["type"] == "Recovery" and not request["status"].endswith("Failed"):
                return str(request["tss_request_id"])
        return self._request_recovery(LOST, _SPARE)

    def _follow(self, name: str, submit: Callable[[], str]) -> bool:
        """Update the request `name`, and return whether it is complete. A failed one is submitted again."""
        known = self._record.data.get(name, {})
        if known.get("is_complete"):
            return True
        if not known or known.get("has_failed"):
            if self._submitted >= _MAX_REQUESTS:
                raise DemoFailed("Too many of its requests have failed. Restart the demo to try again.")
            known = {"id": submit(), "is_repeated": bool(known)}
            self._submitted += 1
        request = self._api.get(f"/requests/{known['id']}")
        transfers = self._api.get("/transfers", tss_request_id=known["id"])["data"]
        state, status = transfers[0]["state"] if transfers and self._chain else "", request["status"]
        # The coordinator itself tries a transfer again if its signing fails.
        is_complete = state == "Confirmed" if state else status == "Success"
        has_failed = state in UNPAID_STATES if state else status.endswith("Failed")
        progress = {"digest": request["digest"], "status": status, "transfer_state": state}
        self._record_change(name, known | progress | {"is_complete": is_complete, "has_failed": has_failed})
        return bool(is_complete)

    def _record_change(self, name: str, value: Any) -> None:
        if self._record.data.get(name) != value:
            self._record.update(**{name: value})
