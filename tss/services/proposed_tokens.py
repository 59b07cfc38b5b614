"""The check of new tokens against their chains, which every route to a vault's address book runs first."""

from collections.abc import Mapping
from typing import Any

from tss.signals import tokens_proposed
from vaults import policies
from vaults.errors import ServiceError
from vaults.models import Vault
from vaults.policy_input import normalize_rules
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook


def check_proposed_tokens(vault: Vault, changes: Mapping[str, Any] | None, path: str = "") -> list[str]:
    """Check the tokens that policy changes add or edit, and return warnings. Call this outside a transaction.

    `path` is the prefix of field names. Unchanged tokens are left out, so that a wrong entry or a provider's
    outage prevents no other change. Raises ServiceError 2006 for wrong decimals, or 90001 for an outage.
    """
    lists = (changes or {}).get("book")
    if not isinstance(lists, Mapping) or not lists.get("tokens"):
        return []
    current = policies.current_policy(vault).book
    try:
        rules = normalize_rules({"book": {"payees": [], "tokens": lists["tokens"]}}, current, path)
        tokens = AddressBook.from_json(rules["book"]).tokens
    except ServiceError, WireError:
        # `policies.apply_changes` parses the list in the same way, and reports the mistake.
        return []
    new = {f"{path}book.tokens[{at}]": each for at, each in enumerate(tokens) if each not in current.tokens}
    return [text for _, texts in tokens_proposed.send(Vault, tokens=new) for text in texts or ()]
