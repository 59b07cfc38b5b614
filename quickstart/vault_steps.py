"""The steps from which the demo builds a vault: groups, requests, and the checks of their results.

Each step is recorded when it starts and when it succeeds, so an interrupted demo resumes where it stopped.
"""

import shutil
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import count
from typing import Any

from client import ApiError, Quorate
from quickstart import payments, transfers
from quickstart.errors import DemoFailed
from quickstart.local_chain import LocalChain
from quickstart.nodes import DemoNode, in_parallel
from quickstart.output import DemoOutput
from quickstart.processes import ProcessSupervisor
from quickstart.state_file import DemoStateFile

TERMINAL = ("Success", "KeyGeneratingFailed", "KeyHolderConfirmationFailed")
# These nodes hold the shares of the Signing group of the vault Treasury.
SIGNING = ("service", "alice")
TIMEOUT_S = 120
_OPEN = ("AwaitingApproval", "Approved", "Running")
_WRONG_STATE, _DUPLICATE, _PROVIDER_UNAVAILABLE = 2029, 2040, 90001


@dataclass(frozen=True)
class ScenarioStep:
    """One request of the scenario.

    `name` is its key in the state file, and `group` is the key under which the target group's ID is stored.
    `voters` are the nodes whose approvals are enough. `holders` have shares of the group afterwards. `make`
    submits the request and returns its ID.
    """

    name: str
    title: str
    voters: tuple[str, ...]
    holders: tuple[str, ...]
    group: str
    make: Callable[[], str]


class VaultSteps:
    """The runner that submits each step to the API and checks the result in the nodes' own stores (R3).

    `record` has the ids of one vault, of its groups and of its requests.
    """

    def __init__(
        self,
        *,
        api: Quorate,
        record: DemoStateFile,
        nodes: Mapping[str, DemoNode],
        processes: ProcessSupervisor,
        output: DemoOutput,
        manual_approval: bool,
        create_login_code: Callable[[str], str],
        chain: LocalChain | None,
    ) -> None:
        self._api = api
        self._record = record
        self._nodes = nodes
        self._processes = processes
        self._output = output
        self._manual_approval = manual_approval
        self._create_login_code = create_login_code
        self._chain = chain
        self._users_with_links: set[str] = set()
        self._ids = {entry["name"]: entry["tss_node_id"] for entry in record.data["nodes"]}
        self._ids["service"] = record.data["service_node_id"]

    @property
    def vault_id(self) -> str:
        return str(self._record.data["vault_id"])

    def _make_vault(self, name: str) -> None:
        if self._record.data.get("vault_id"):
            return
        for number in count(self._record.data.get("vaults", 0) + 1):
            body = {"name": f"{name} {number}" if number > 1 else name, "vault_type": "Org-Controlled"}
            try:
                vault = self._api.post("/wallets/mpc/vaults", body)
                break
            except ApiError as error:
                # The user or an interrupted run may have taken the name.
                if error.code != _DUPLICATE:
                    raise
        self._output.show(f"Creating the vault {vault['name']}")
        self._output.detail(f"  Its id is {vault['vault_id']}.")
        book = transfers.ADDRESS_BOOK if self._chain else payments.ADDRESS_BOOK
        path = f"/vaults/{vault['vault_id']}/policy"
        try:
            self._api.put(path, {"book": book.to_json()})
        except ApiError as error:
            # The user's provider for Ethereum may be down, or a local chain that has no USDC.
            if error.code != _PROVIDER_UNAVAILABLE and not error.field.endswith(".decimals"):
                raise
            self._output.show(f"  The demo leaves out USDC and its example payments. {error}")
            self._api.put(path, {"book": replace(book, tokens=()).to_json()})
        self._record.update(vault_id=vault["vault_id"], vaults=number)

    def _address_book(self) -> Any:
        return self._api.get(f"/vaults/{self.vault_id}/policy")["policy"].get("book")

    def _example_payments(self) -> payments.ExamplePayments:
        """Return transfers if the vault was created with the local chain, and otherwise Sign requests."""
        if self._chain and transfers.RECIPIENT.to_json() in self._address_book()["payees"]:
            return transfers.ExampleTransfers(self._api, self._record, self._output, self._chain)
        return payments.ExamplePayments(self._api, self._record, self._output)

    def _make_group(self, key: str, kind: str, names: tuple[str, ...]) -> None:
        """Create a group of the nodes `names`, unless the state file already has its ID under `key`."""
        if self._record.data.get(key):
            return
        holders = [
            {
                "name": name,
                "type": "Cobo" if name == "service" else "API",
                "tss_node_id": self._ids[name],
                "signer": True,
            }
            for name in names
        ]
        body = {
            "key_share_holder_group_type": kind,
            "participants": len(names),
            "threshold": 2,
            "key_share_holders": holders,
        }
        path = f"/wallets/mpc/vaults/{self.vault_id}/key_share_holder_groups"
        group = self._api.post(path, body)
        self._output.detail(
            f"{kind}, 2 of {len(names)} ({', '.join(names)}): {group['key_share_holder_group_id']}"
        )
        self._record.update(**{key: group["key_share_holder_group_id"]})

    def _create_request(self, type: str, target: str, description: str, *, source: str = "") -> str:
        """Create a TSS request and return its ID. `target` and `source` are the state file's keys of group
        IDs.
        """
        data = self._record.data
        body: dict[str, Any] = {
            "type": type,
            "target_key_share_holder_group_id": data[target],
            "description": description,
        }
        if source:
            body["source_key_share_holder_group"] = {"key_share_holder_group_id": data[source]}
        request = self._api.post(f"/wallets/mpc/vaults/{self.vault_id}/tss_requests", body)
        return str(request["tss_request_id"])

    def _reshare_from_main(self, group: str) -> Callable[[], str]:
        return lambda: self._create_request(
            "KeyGenFromKeyGroup", group, "Shares for another group", source="main_group_id"
        )

    def _request_recovery(self, lost: str, spare: str) -> str:
        data = self._record.data
        path = f"/vaults/{self.vault_id}/groups/{data['main_group_id']}/holders/{self._ids[lost]}/replace"
        self._api.post(path, {"new_tss_node_id": self._ids[spare]})
        return self._create_request(
            "Recovery", "main_group_id", f"{lost} lost his node", source="recovery_group_id"
        )

    def _run_step(self, step: ScenarioStep) -> None:
        """Submit the step's request unless that was already done, and wait until it succeeds."""
        if any(result["step"] == step.name for result in self._record.data["results"]):
            return
        if step.name not in self._record.data.get("requests", {}):
            self._output.show(step.title)
        started = time.monotonic()
        while True:
            requests = self._record.data.get("requests", {})
            if step.name not in requests:
                requests = {**requests, step.name: self._submit_request(step)}
                self._record.update(requests=requests)
            request = self._wait_for_request(requests[step.name], step)
            if request["status"] == "Success":
                break
            ended = f"The request ended in the state {request['state']}: {request['state_reason']}"
            if request["state"] not in payments.RETRY_STATES:
                raise DemoFailed(ended)
            self._output.show(f"  {ended.removesuffix('.')}. Submitting it again.")
            self._record.update(requests={name: id for name, id in requests.items() if name != step.name})
        self._check_group(step.group, step.holders)
        vault = self._api.get(f"/wallets/mpc/vaults/{self.vault_id}")
        result = {
            "step": step.name,
            "tss_request_id": request["tss_request_id"],
            "type": request["type"],
            "status": request["status"],
            "seconds": round(time.monotonic() - started, 2),
            "root_pubkeys": vault["root_pubkeys"],
        }
        self._record.update(results=[*self._record.data["results"], result])

    def _submit_request(self, step: ScenarioStep) -> str:
        """Submit the step's request and return its ID, or the ID of somebody else's equivalent request."""
        while True:
            try:
                return step.make()
            except ApiError as error:
                group = self._record.data[step.group]
                path = f"/vaults/{self.vault_id}/requests"
                newest = next(iter(self._api.get(path, group=group, limit="1")["data"]), None)
                if error.body["error_code"] != _WRONG_STATE or newest is None:
                    raise
                if step.title.startswith(f"{newest['type']}:") and newest["state"] in (*_OPEN, "Succeeded"):
                    self._output.show(
                        f"  Somebody else has already submitted this request: {newest['tss_request_id']}"
                    )
                    return str(newest["tss_request_id"])
                if newest["state"] not in _OPEN:
                    raise
                self._output.show(
                    f"  Waiting for somebody else's {newest['type']} request for the same group."
                )
                self._wait_for_request(newest["tss_request_id"], step)

    def _distribute_anchor(self, holders: Sequence[str]) -> None:
        """Pin the vault's trust anchor on the nodes that will join its key.

        The anchor comes from a holder and not from the coordinator (R6).
        """
        if self._record.data.get("anchor_pinned"):
            return
        anchor = self._nodes[holders[0]].export_anchor(self.vault_id)
        joining = [node for name, node in self._nodes.items() if name not in holders]
        self._output.detail(
            f"The nodes that will get shares pin the vault's trust anchor, copied from {holders[0]}'s node."
        )
        in_parallel(lambda node: node.pin_anchor(anchor), joining)
        self._record.update(anchor_pinned=True)

    def _lose_a_node(self, lost: str) -> None:
        """Simulate the loss of one holder by killing its node and deleting its state."""
        if "lost_node" in self._record.data:
            return
        self._output.show(
            f"Simulating the loss of {lost}'s node: stopping its process and deleting its state"
        )
        self._processes.kill(f"node-{lost}")
        self._record.update(lost_node=lost)
        shutil.rmtree(self._nodes[lost].folder)

    def _wait_for_request(self, request_id: str, step: ScenarioStep) -> dict[str, Any]:
        """Print a request's progress until it ends, and return the request."""
        if self._manual_approval:
            self._print_approval_help(request_id, step)
            self._output.show("  Approve it with each holder's node (use `show` to review it first):")
            for name in step.voters:
                if name not in ("service", self._record.data.get("lost_node")):
                    self._output.show(f"    {self._nodes[name].shell_command('approve', request_id)}")
        last_line = ""
        deadline = None if self._manual_approval else time.monotonic() + TIMEOUT_S
        while True:
            self._processes.check()
            request: dict[str, Any] = self._api.get(f"/requests/{request_id}")
            votes = request["approvals"]["votes"]
            counts = (
                f"{vote['received']} from the {vote['side']} group ({vote['needed']} needed)"
                for vote in votes
            )
            line = f"  {request['state']}, approvals: {', '.join(counts)}"
            if line != last_line:
                self._output.detail(line)
                last_line = line
            if request["status"] in TERMINAL:
                break
            if deadline is not None and time.monotonic() > deadline:
                why = self._api.get(f"/requests/{request_id}/explain")["summary"]
                raise DemoFailed(f"The request is still {request['state']} after two minutes: {why}")
            time.sleep(0.1)
        return request

    def _print_approval_help(self, request_id: str, step: ScenarioStep) -> None:
        data = self._record.data
        new = [name for name in step.voters if name in data["people"] and name not in self._users_with_links]
        for name in new:
            self._output.show(
                f"  One-time login link for {name}: {data['recover_url']}#{self._create_login_code(name)}"
            )
        if new and not self._users_with_links:
            card = self._nodes[new[0]].shell_command("card")
            self._output.detail(
                "  To approve later requests with a passkey, log in, add a passkey and save its file."
            )
            self._output.detail("  Then register the passkey with the holder's node:")
            self._output.detail(f"    {card} add-passkey FILE")
            self._output.detail(f"    {card} method both")
        self._users_with_links |= set(new)
        self._output.detail(f"  Open {data['admin_url']}inbox/ as one of the holders and review the request.")
        self._output.detail(
            "  Its link to the ceremony shows the rounds as they happen. The digest on the page must"
        )
        self._output.detail("  match the digest that the holder's own node prints:")
        self._output.detail(f"    {self._nodes[step.voters[0]].shell_command('show', request_id)}")

    def _check_group(self, group: str, holders: tuple[str, ...]) -> None:
        """Check that each holder's store has the root keys that the coordinator claims (R3)."""
        data, expected = self._record.data, self._coordinator_root_keys()
        path = f"/wallets/mpc/vaults/{self.vault_id}/key_share_holder_groups/{data[group]}"
        epoch = self._api.get(path)["epoch"]
        deadline = time.monotonic() + 30
        nodes = [self._nodes[name] for name in holders]
        while True:
            held = in_parallel(lambda node: node.root_public_keys(data[group], epoch), nodes)
            different = [keys for keys in held if keys and keys != expected]
            if different:
                raise DemoFailed(
                    f"A node has the root keys {different[0]}, but the coordinator shows {expected}."
                )
            if all(held):
                return
            if time.monotonic() > deadline:
                raise DemoFailed("A holder's node did not store its key share within 30 seconds.")

    def _coordinator_root_keys(self) -> dict[str, str]:
        """Return the vault's root public keys by curve, as the coordinator reports them."""
        vault = self._api.get(f"/wallets/mpc/vaults/{self.vault_id}")
        return {entry["curve"]: entry["root_pubkey"] for entry in vault["root_pubkeys"]}
