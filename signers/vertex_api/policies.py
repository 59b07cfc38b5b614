"""Storage and enforcement of the rules and policies of the node's API.

A policy is a set of rules, all of which must allow a use of a key; an empty policy allows everything. It is
attached to a user as the default for the user's keys, or to one key, where it replaces that default.
"""

import json
import secrets
from collections.abc import Mapping
from typing import Any

from signers.rooms.key_store import RoomKey
from signers.store.engine.database import NodeDatabase
from signers.store.engine.rows import Table
from signers.vertex_api.errors import VertexError
from signers.vertex_api.rule_server_client import RuleServerClient
from signers.vertex_api.rules import EXTERNAL, KeyUse, RateRuleCounter, enforce_built_in_rule


class VertexPolicyStore(Table):
    """The rules and policies in the node's database, and the users and keys that they are attached to.

    Methods raise VertexError rule_not_found or policy_not_found for an unknown id, and unique_violation for a
    name that is taken.
    """

    def __init__(self, database: NodeDatabase, rule_client: RuleServerClient) -> None:
        super().__init__(database)
        self._rule_client = rule_client
        self._rate_counter = RateRuleCounter(database)

    def enforce(self, user_id: str, use: KeyUse) -> None:
        """Raise VertexError policy_validation_failed if a rule denies the use or its server is down."""
        # Otherwise a policy that is replaced and deleted between the queries would seem to have no rules.
        with self._database.read_snapshot():
            policy_id, _ = self.effective_policy(user_id, use.party_id)
            rules = self.policy_rules(policy_id) if policy_id else {}
        applicable = {rule_id: rule for rule_id, rule in rules.items() if use.action in rule["actions"]}
        # Built-in rules come first, so that no rule server is asked about a use that is forbidden anyway.
        for rule_id, rule in applicable.items():
            if rule["type"] != EXTERNAL:
                enforce_built_in_rule(rule_id, rule, use, self._rate_counter)
        for rule in applicable.values():
            if rule["type"] == EXTERNAL:
                self._rule_client.require_approval(rule, use)

    def add_rule(self, name: str, rule: Mapping[str, Any]) -> str:
        """Store a rule, and return its id."""
        return self._insert_named("api_rules", name, json.dumps({"name": name, **rule}))

    def list_rules(self) -> dict[str, dict[str, Any]]:
        """Return all rules by id."""
        rows = self._rows("SELECT rule_id, rule FROM api_rules ORDER BY name")
        return {rule_id: json.loads(rule) for rule_id, rule in rows}

    def delete_rule(self, rule_id: str) -> None:
        """Delete a rule. Raises VertexError rule_in_use if a policy contains it."""
        with self._database.transaction():
            self._require_rule(rule_id)
            if self._exists("api_policy_rules", "rule_id", rule_id):
                raise VertexError(
                    "rule_in_use", "The rule belongs to a policy. Remove it from the policy first."
                )
            self._execute("DELETE FROM api_rules WHERE rule_id = ?", rule_id)

    def create_policy(self, name: str, rule_ids: tuple[str, ...]) -> str:
        """Store a policy with these rules, and return its id."""
        with self._database.transaction():
            policy_id = self._insert_named("api_policies", name)
            for rule_id in dict.fromkeys(rule_ids):
                self.add_to_policy(policy_id, rule_id)
        return policy_id

    def list_policies(self) -> dict[str, dict[str, Any]]:
        """Return the name and the rule ids of each policy, by policy id."""
        rows = self._rows("SELECT policy_id, name FROM api_policies ORDER BY name")
        return {
            policy_id: {"name": name, "rules": list(self.policy_rules(policy_id))} for policy_id, name in rows
        }

    def policy_rules(self, policy_id: str) -> dict[str, dict[str, Any]]:
        """Return the rules of a policy by id."""
        sql = """SELECT api_rules.rule_id, rule FROM api_policy_rules JOIN api_rules
            ON api_rules.rule_id = api_policy_rules.rule_id WHERE policy_id = ? ORDER BY name"""
        return {rule_id: json.loads(rule) for rule_id, rule in self._rows(sql, policy_id)}

    def add_to_policy(self, policy_id: str, rule_id: str) -> None:
        self._require_policy(policy_id)
        self._require_rule(rule_id)
        sql = "INSERT INTO api_policy_rules VALUES (?, ?) ON CONFLICT DO NOTHING"
        self._execute(sql, policy_id, rule_id)

    def remove_from_policy(self, policy_id: str, rule_id: str) -> None:
        """Remove a rule from a policy. Raises VertexError rule_not_in_policy."""
        self._require_policy(policy_id)
        self._require_rule(rule_id)
        sql = "DELETE FROM api_policy_rules WHERE policy_id = ? AND rule_id = ?"
        if not self._execute(sql, policy_id, rule_id):
            raise VertexError("rule_not_in_policy", "The policy does not contain this rule.")

    def delete_policy(self, policy_id: str) -> None:
        """Delete a policy. Raises VertexError policy_in_use_by_keys or policy_in_use_by_users."""
        with self._database.transaction():
            self._require_policy(policy_id)
            if self._exists("api_key_policies", "policy_id", policy_id):
                raise VertexError(
                    "policy_in_use_by_keys", "The policy is attached to a key. Detach it first."
                )
            if self._exists("api_users", "policy_id", policy_id):
                raise VertexError(
                    "policy_in_use_by_users", "The policy is a user's default policy. Detach it first."
                )
            self._execute("DELETE FROM api_policy_rules WHERE policy_id = ?", policy_id)
            self._execute("DELETE FROM api_policies WHERE policy_id = ?", policy_id)

    def _require_policy(self, policy_id: str) -> None:
        if not self._exists("api_policies", "policy_id", policy_id):
            raise VertexError("policy_not_found", "The policy does not exist.")

    def attach_to_user(self, user_id: str, policy_id: str) -> None:
        """Set a user's default policy. An empty `policy_id` detaches the policy."""
        if policy_id:
            self._require_policy(policy_id)
        self._execute("UPDATE api_users SET policy_id = ? WHERE user_id = ?", policy_id, user_id)

    def attach_to_key(self, party_id: str, policy_id: str) -> None:
        """Set the policy of the key with this party id. An empty `policy_id` detaches the policy."""
        with self._database.transaction():
            self._execute("DELETE FROM api_key_policies WHERE party_id = ?", party_id)
            if policy_id:
                self._require_policy(policy_id)
                self._execute("INSERT INTO api_key_policies VALUES (?, ?)", party_id, policy_id)

    def inherit(self, key: RoomKey, owners: Mapping[str, str]) -> None:
        """Put `key` under the policies of the parties in `owners`, which has the user of each party."""
        own, attached_to = self.effective_policy(key.owner, key.party_id)
        policy_ids = {self.effective_policy(owner, party_id)[0] for party_id, owner in owners.items()} - {""}
        if policy_ids <= {own}:
            return
        # The inherited policy must not replace one that the admin chose for this key or for another user.
        if own and (attached_to == "key" or key.owner not in owners.values()):
            policy_ids.add(own)
        if len(policy_ids) > 1:
            rule_ids = tuple(rule_id for each in policy_ids for rule_id in self.policy_rules(each))
            policy_ids = {self.create_policy(f"inherited {secrets.token_hex(8)}", rule_ids)}
        self.attach_to_key(key.party_id, policy_ids.pop())

    def effective_policy(self, user_id: str, party_id: str) -> tuple[str, str]:
        """Return the id of the policy for a key ("" for none), and its source: "key" or "user_default"."""
        rows = self._rows("SELECT policy_id FROM api_key_policies WHERE party_id = ?", party_id)
        if rows:
            return rows[0][0], "key"
        rows = self._rows("SELECT policy_id FROM api_users WHERE user_id = ?", user_id)
        return (rows[0][0] if rows else ""), "user_default"

    def _insert_named(self, table: str, name: str, *values: str) -> str:
        """Insert a row with a new random id and a unique name, and return the id."""
        row_id = secrets.token_hex(16)
        placeholders = ", ".join("?" * (2 + len(values)))
        sql = f"INSERT INTO {table} VALUES ({placeholders}) ON CONFLICT DO NOTHING"  # noqa: S608 - the table is a constant
        if not self._execute(sql, row_id, name, *values):
            raise VertexError("unique_violation", "This name is already in use.")
        return row_id

    def _require_rule(self, rule_id: str) -> None:
        if not self._exists("api_rules", "rule_id", rule_id):
            raise VertexError("rule_not_found", "The rule does not exist.")

    def _exists(self, table: str, column: str, value: str) -> bool:
        sql = f"SELECT 1 FROM {table} WHERE {column} = ? LIMIT 1"  # noqa: S608 - both names are constants
        return bool(self._rows(sql, value))
