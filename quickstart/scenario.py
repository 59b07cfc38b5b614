"""The demo's main scenario: create a key, share it with more groups, recover a lost holder, and sign."""

import time
from functools import partial

from coincurve import PublicKey

from mpc.xpub import ExtendedPublicKey, parse_path
from quickstart.bitcoin_steps import BitcoinSteps
from quickstart.errors import DemoFailed
from quickstart.vault_steps import SIGNING, TIMEOUT_S, ScenarioStep
from wire.address_list import AddressQuery, list_addresses

MAIN, RECOVERY = ("alice", "bob", "carol"), ("service", "carol", "erin")
LOST, SPARE = "bob", "dave"
MESSAGE, SIGNING_PATH = "Quorate signs", "m/0/7"


class _KeyAlreadyExists(Exception):
    """A signal that somebody else has already generated the vault's key."""


class DemoScenario(BitcoinSteps):
    """The life of the vault Treasury, whose ids are in quickstart.json."""

    def run(self) -> None:
        """Run every step that has not succeeded yet. Raises `DemoFailed`."""
        main_after_recovery = tuple(SPARE if name == LOST else name for name in MAIN)
        main_group, signing_group, recovery_group = "main_group_id", "signing_group_id", "recovery_group_id"
        self._make_key(
            ScenarioStep(
                "key_gen", "KeyGen: generate a 2-of-3 root key", MAIN, MAIN, main_group, self._key_gen
            )
        )
        self._distribute_anchor(MAIN)
        for group, kind, holders, dealers in (
            (signing_group, "SigningGroup", SIGNING, ("alice", "bob")),
            (recovery_group, "RecoveryGroup", RECOVERY, ("alice", "carol")),
        ):
            self._make_group(group, kind, holders)
            name = kind.replace("Group", " group")
            title = f"KeyGenFromKeyGroup: create 2-of-{len(holders)} shares of the same key for the {name}"
            voters = tuple(dict.fromkeys((*dealers, *holders)))
            self._run_step(ScenarioStep(kind, title, voters, holders, group, self._reshare_from_main(group)))
        self._lose_a_node(LOST)
        recover = partial(self._request_recovery, LOST, SPARE)
        title = f"Recovery: the Recovery group replaces the lost holder with {SPARE}"
        # In the Recovery group, the service signer approves automatically, and carol's vote for Main also
        # counts.
        self._run_step(
            ScenarioStep("recovery", title, main_after_recovery, main_after_recovery, main_group, recover)
        )
        title = "Refresh: rotate the key shares of the Main group"
        self._run_step(
            ScenarioStep(
                "refresh", title, main_after_recovery, main_after_recovery, main_group, self._refresh
            )
        )
        title = f"Sign: the Signing group signs {MESSAGE!r} with the key at {SIGNING_PATH}"
        self._run_step(ScenarioStep("sign", title, SIGNING, SIGNING, signing_group, self._sign))
        self._check_signature()
        self._pay_by_rule()

    def check_keys(self) -> None:
        """Check that the holders of the three groups have the root keys that the coordinator reports."""
        groups = ("main_group_id", "signing_group_id", "recovery_group_id")
        in_use = {group: holders for group in groups if (holders := self._current_holders(group))}
        if not in_use:
            self._output.show("The root keys are not checked, because none of the demo's groups is in use.")
            return
        for group, holders in in_use.items():
            self._check_group(group, holders)
            self._output.detail(f"Checked the root keys on the nodes of {', '.join(holders)}.")
        self._output.detail("All holders' nodes have stored the same root public keys:")
        for curve, key in sorted(self._coordinator_root_keys().items()):
            self._output.detail(f"  {curve:9} {key}")
        self._show_addresses()

    def _current_holders(self, group: str) -> tuple[str, ...]:
        """Return the demo's nodes that have shares of a group, which the user may have changed or deleted."""
        path = f"/wallets/mpc/vaults/{self.vault_id}/key_share_holder_groups"
        ids = {
            holder["tss_node_id"]
            for listed in self._api.get(path, limit="50")["data"]
            if (listed["key_share_holder_group_id"], listed["status"]) == (self._record.data[group], "Valid")
            for holder in listed["key_share_holders"]
            if holder["status"] == "Valid"
        }
        return tuple(name for name in self._nodes if self._ids[name] in ids)

    def _show_addresses(self) -> None:
        """Print the vault's first addresses, after checking them against the verified root keys (R3)."""
        roots = [
            ExtendedPublicKey.parse(key, curve.lower())
            for curve, key in self._coordinator_root_keys().items()
        ]
        path = f"/vaults/{self.vault_id}/addresses"
        self._output.detail("The vault's receiving addresses are:")
        for chain in ("btc", "eth", "sol"):
            shown = self._api.get(path, chain=chain, count="1")
            if shown != list_addresses(roots, AddressQuery(chain=chain, count=1)):
                raise DemoFailed(
                    f"The coordinator shows {shown}, which is not derived from the key that the nodes hold."
                )
            self._output.detail(f"  {chain:9} {shown['addresses'][0]['address']}")

    # Methods that submit the request of each step.

    def _key_gen(self) -> str:
        if self._coordinator_root_keys():
            raise _KeyAlreadyExists
        return self._create_request("KeyGen", "main_group_id", "First key of the demo")

    def _refresh(self) -> str:
        description = "Key share rotation after the loss of a node"
        return self._create_native_request("Refresh", "main_group_id", description)

    def _sign(self) -> str:
        item = {"message": MESSAGE.encode().hex(), "path": SIGNING_PATH}
        batch = {"scheme": "ecdsa", "hash": "sha256", "items": [item]}
        description = "A message that anybody can verify"
        return self._create_native_request("Sign", "signing_group_id", description, sign=batch)

    def _create_native_request(self, type: str, group: str, description: str, **fields: object) -> str:
        body = {"type": type, "target_group_id": self._record.data[group], "description": description}
        return str(self._api.post(f"/vaults/{self.vault_id}/requests", body | fields)["tss_request_id"])

    def _check_signature(self) -> None:
        """Verify the signature with an independent library, under a key derived from the root key."""
        request = self._api.get(f"/requests/{self._record.data['requests']['sign']}")
        (signature,) = request["signatures"]
        root = ExtendedPublicKey.parse(self._coordinator_root_keys()["SECP256K1"], "secp256k1")
        key = root.derive(parse_path(SIGNING_PATH)).key
        if not PublicKey(key).verify(bytes.fromhex(signature["der"]), MESSAGE.encode()):
            raise DemoFailed("The signature is not valid for the key that the nodes hold.")
        self._output.detail(f"  The signature is valid for the public key {key.hex()}:")
        self._output.detail(f"  {signature['der']}")

    def _pay_by_rule(self) -> None:
        """Show that alice's node signs a payment that its rule allows, and refuses a larger one (R35)."""
        data = self._record.data
        book = self._address_book()
        # A vault from an older demo has no address book, which the rule needs for the recipient's name.
        # `_make_vault` may have left out the token.
        if "paid" in data or book is None or not book["tokens"]:
            return
        example = self._example_payments()
        alice, action = self._nodes["alice"], "ask" if self._manual_approval else "auto"
        alice.write_policy(action, example.rule)
        example.prepare()
        title, submit = example.describe(allowed=True), partial(example.submit, allowed=True)
        self._run_step(ScenarioStep("pay", title, SIGNING, SIGNING, "signing_group_id", submit))
        example.report(data["requests"]["pay"])
        self._output.show(
            f"Spending limit: alice's node refuses a payment of {example.refused_amount}, and the demo then "
            "removes the limit"
        )
        self._output.detail(f"  {example.describe(allowed=False)}")
        request_id = example.submit(allowed=False)
        self._output.detail(f"  alice's node refuses: {self._wait_for_refusal(request_id)}")
        self._api.post(f"/requests/{request_id}/cancel")
        alice.write_policy(action)
        self._record.update(paid=True)

    def _wait_for_refusal(self, request_id: str) -> str:
        """Wait until a node refuses the request, and return its reason. Raises `DemoFailed`."""
        deadline = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            self._processes.check()
            if refusals := self._api.get(f"/requests/{request_id}/approvals")["refusals"]:
                return str(refusals[0]["message"])
            time.sleep(0.1)
        raise DemoFailed("No node refused the payment above the spending limit within two minutes.")

    def _make_key(self, step: ScenarioStep) -> None:
        """Create the vault and its key, and move to a new vault if somebody else created the key first."""
        while True:
            self._make_vault("Treasury")
            self._make_group(step.group, "MainGroup", MAIN)
            try:
                return self._run_step(step)
            except _KeyAlreadyExists:
                self._output.show(
                    "  Somebody else has generated this vault's key, so the demo continues in a new vault."
                )
                self._record.update(vault_id=None, requests={}, **{step.group: None})
