"""The banners at the top of every page: frozen vaults, and states that only the holder can end."""

from contextlib import suppress
from urllib.parse import quote

from signers.backups.saved_copy import SavedCopy
from signers.checks.governance.freeze_checks import describe_freeze
from signers.checks.governance.seen_policies import iterate_readable
from signers.checks.holders.holdings import describe_removal, is_removed
from signers.checks.request_warnings import is_restored
from signers.checks.share_sets.retired_shares import list_retired, map_alerts
from signers.errors import NodeError
from signers.store.store import NodeStore, clock
from signers.workflow import stated_payments
from signers.workflow.node import SignerNode

_MAX_ALIKE = 3


def is_clock_behind(store: NodeStore) -> bool:
    try:
        store.now()
    except NodeError as error:
        return error.code == "clock_behind"
    return False


def list_alerts(node: SignerNode) -> list[tuple[str, str, str]]:
    """Return the text of each banner, with the name and the path of its link."""
    alerts, store = [], node.store
    for freeze in sorted(store.freezes.all_active(), key=store.freezes.is_unsent, reverse=True):
        text, link = f"FROZEN. {describe_freeze(freeze, store)}", ("How to lift the freeze", "/vaults")
        if store.freezes.is_unsent(freeze):
            text += (
                " So far, the other nodes have not been told. Call their holders, and ask them to freeze too."
            )
            link = "Send a new freeze", f"/freeze/{quote(freeze.vault_id, safe='')}"
        alerts.append((text, *link))
    alerts = _shorten(alerts, "FROZEN. There are {} more freezes.")
    if is_clock_behind(store):
        alerts.append(
            ("Your node has stopped, because this computer's clock went back.", "Repairs", "/repairs")
        )
    if store.shares.quarantines():
        alerts.append(("Your node has missed new key shares, and is in quarantine.", "Repairs", "/repairs"))
    if is_restored(store, clock()):
        text = "Your node was restored, and approves nothing by itself until you resume its rules."
        alerts.append((text, "Repairs", "/repairs"))
    with suppress(NodeError):  # The page of the rules reports a broken file.
        if not is_restored(store, clock()) and stated_payments.list_unknown(store, node.policy()):
            text = "Your node was restored, and leaves payments to you while its daily totals are unknown."
            alerts.append((text, "Repairs", "/repairs"))
    if node.has_paused_rules():
        text = "Your rules are outdated, so your node approves no payment by itself."
        alerts.append((text, "Review and update them", "/rules/upgrade"))
    if warning := (copy := SavedCopy(store)).warning:
        action = "Backup" if copy.missed else "Save a new recovery kit, or say where it is"
        alerts.append((warning, action, "/backup"))
    retired = list_retired(store)
    left = (each for each in sorted({x.record.vault_id for x in retired}) if is_removed(store, each))
    removals = [
        (f"Vault {store.vault_names.label(x)}: {describe_removal(store)}", "Vaults", "/vaults") for x in left
    ]
    alerts += _shorten(removals, "The same is true of {} more vaults.")
    kept = [
        (text, "Old key shares", f"/erasures/{quote(x, safe='')}")
        for x, text in map_alerts(store, retired).items()
    ]
    alerts += _shorten(kept, "Old key shares need your attention in {} more vaults.")
    # One banner is enough for a node with many vaults. The next one follows when this policy is read.
    if vault_id := next(iterate_readable(store), ""):
        text = f"Your node has never shown you the policy of vault {store.vault_names.label(vault_id)}."
        alerts.append((text, "Read it", f"/policy/{quote(vault_id, safe='')}"))
    return alerts


def _shorten(alerts: list[tuple[str, str, str]], more: str) -> list[tuple[str, str, str]]:
    """Return a few banners of one kind and a count of the others, which would push the page out of sight."""
    if len(alerts) <= _MAX_ALIKE:
        return alerts
    return [*alerts[: _MAX_ALIKE - 1], (more.format(len(alerts) - _MAX_ALIKE + 1), "Vaults", "/vaults")]
