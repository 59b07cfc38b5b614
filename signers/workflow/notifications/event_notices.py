"""The texts of notices: events that the holder must learn of although no approval is asked for.

The functions here queue the notices, and `signers/workflow/notifications/notifier.py` sends them.
"""

from dataclasses import replace

from signers.checks.checked_request import CheckedRequest
from signers.checks.governance import freeze_checks, seen_policies
from signers.checks.holders.roster import UNPINNED
from signers.checks.payments import payment_memory
from signers.checks.rules.rule_advice import PAUSED
from signers.checks.verdict import DELAYED
from signers.errors import format_utc, name_state
from signers.store.store import NodeStore
from signers.store.tables.notice_queue import DUPLICATE, EVENT, OBJECTED, REFUSED, TAKEOVER, HolderNotice
from signers.store.tables.pending_changes import PendingChange
from signers.store.tables.requests import NOTICE, RequestRecord
from signers.workflow.notifications.approval_notification import MAX_NOTIFICATION_BYTES, truncate
from signers.workflow.requests import request_status
from wire.intents.intent import ROLE_CHANGE, Intent
from wire.policy.vault_policy import VaultPolicy
from wire.summaries.titles import TYPE_TITLES
from wire.votes.freeze import SignedFreeze

# This setting holds the encrypted address of the holder's notification channel.
CHANNEL_SETTING = "channel"
# This setting lists what the desktop app has announced. Only that app sets it.
DESKTOP_SETTING = "desktop_announced"
_HOUR_MS = 3600 * 1000
_WEEK_MS = 7 * 24 * _HOUR_MS


def notify_takeover(store: NodeStore, record: RequestRecord) -> None:
    """Tell the holder at once about a request that replaces holders or the Main group (R17)."""
    if record.verdict == NOTICE:
        advice = (
            "You have no vote on this request. If you did not expect it, press Object on your node's page or"
            f" run `reject {record.digest[:16]}` on your node, and contact the other holders immediately."
        )
    else:
        later = (
            "is waiting until the delay in its rules has passed"
            if record.code == DELAYED
            else f"refuses the request ({record.code.replace('_', ' ')})"
        )
        advice = (
            f"Your node {later}. If you did not expect this request, press Reject on your node's page or"
            f" run `reject {record.digest[:16]}` on your node, and contact the other holders."
        )
    title = TYPE_TITLES[Intent.parse(record.intent.encode()).type]
    end = f"\n\n{title}: request {record.request_id}. {advice}"
    description = request_status.short_description(store, record)
    text = truncate(description, MAX_NOTIFICATION_BYTES - len(end.encode())) + end
    # A request that was first shown with wrong documents gets a second notice when it turns out to be valid.
    kind = TAKEOVER if record.code in ("", DELAYED, UNPINNED) else REFUSED
    store.notices.add(HolderNotice(f"{kind} {record.digest}", text, store.now()))


def notify_paused_rules(store: NodeStore) -> None:
    """Tell the holder once a week that an outdated policy.toml approves no payment by itself."""
    now = store.latest_time()
    store.notices.add(HolderNotice(f"{EVENT} rules {now // _WEEK_MS}", f"Your {PAUSED}.", now))


def notify_objection(store: NodeStore, record: RequestRecord, node_id: str, warning: str) -> None:
    """Tell the holder of an objection, which may arrive after their approval or their rule's (R17)."""
    text = f"{warning}\n\nAny voter can reject request {record.request_id} until it runs."
    store.notices.add(HolderNotice(f"{OBJECTED} {record.digest} {node_id}", text, store.latest_time()))


def describe_end(store: NodeStore, digest: str) -> str:
    """Return a sentence about how a request has ended, or "" while it may still run."""
    if store.history.has(digest) or ((record := store.requests.get(digest)) and record.result):
        return "Your node has verified that this request has succeeded."
    state = name_state(store.request_ids.final_state(digest))
    return state and f"The coordinator reports this request as {state}, which your node has not verified."


def current_text(store: NodeStore, notice: HolderNotice) -> str:
    """Return a notice's text, without a call to stop a request that has ended.

    The warning itself always stays, because a compromised coordinator can report any end (R17).
    """
    kind, digest, *rest = notice.key.split(" ")
    # The holder usually pins a new holder only after the request has arrived.
    for node_id, label in store.pins.labels().items() if "NOT PINNED" in notice.text else ():
        notice = replace(notice, text=notice.text.replace(f"{node_id}  NOT PINNED", label))
    if digest == "unverified" and store.history.has(rest[0]):  # The proof of a change has come late.
        return f"{notice.text.partition(', but ')[0]}. {describe_end(store, rest[0])}"
    if kind not in (TAKEOVER, REFUSED, OBJECTED) or not (outcome := describe_end(store, digest)):
        return notice.text
    warning, _, advice = notice.text.rpartition("\n\n")
    request_id = advice.partition(" request ")[2].partition(" ")[0]
    request = f"Request {request_id}" if kind == OBJECTED else advice.partition(". ")[0]
    end = f"\n\n{request}. {outcome} If you did not expect it, contact the other holders immediately."
    return truncate(warning, MAX_NOTIFICATION_BYTES - len(end.encode())) + end


def notify_double_payment(store: NodeStore, request: CheckedRequest) -> None:
    """Tell the holder if a rule has approved a possible double payment, at most once an hour for a vault."""
    intent, rule = request.intent, request.verdict.rule
    # Many customers deposit equal amounts. The rule decides what a sweep is, because any key can sign one.
    has_reader = store.setting(CHANNEL_SETTING) or store.setting(DESKTOP_SETTING)
    if not has_reader or (rule and rule.collect_to and not intent.gas_for):
        return
    key = f"{DUPLICATE} {intent.vault_id} {store.now() // _HOUR_MS}"
    if store.notices.has(key):
        return
    if warning := payment_memory.examine(store, intent, in_full=True).unintended_repetition:
        text = (
            f"A rule on your node automatically approved request {intent.request_id} in vault"
            f" {store.vault_names.label(intent.vault_id)}.\n{warning}"
        )
        store.notices.add(HolderNotice(key, text, store.now()))


def notify_vault_frozen(store: NodeStore, freeze: SignedFreeze) -> None:
    """Tell the holder of a freeze. All further vaults of the same step share one notice."""
    description = freeze_checks.describe_freeze(freeze, store)
    text = f"{description} Your node will not sign for this vault until a policy change lifts the freeze."
    key, now = f"{EVENT} freeze {freeze.card.node_id} {freeze.time}", store.latest_time()
    # One notice for each vault would use up the budget of events for hours, and push older ones out.
    if not store.notices.add(HolderNotice(key, text, now)):
        more = f"{text} THAT HOLDER MAY HAVE FROZEN ALL VAULTS: see your node's page, or run `changes list`."
        store.notices.add(HolderNotice(f"{key} more", more, now))


def advise_on_late_promotion(change: PendingChange) -> str:
    """Return how to keep a proved RoleChange from retiring Main much later, or "" for another change."""
    if change.parsed_intent.history is None or change.parsed_intent.type != ROLE_CHANGE:
        return ""
    return (
        " The role change can still take effect. Keep the promoted group as it is until the Main group has"
        " completed a policy change, which need not change anything, and then a share rotation."
    )


def notify_change_not_verified(store: NodeStore, change: PendingChange, reason: str) -> None:
    """Tell the holder that a change which this node approved has ended without a proof of its success."""
    text = (
        f"You approved request {change.request_id} ({TYPE_TITLES[change.parsed_intent.type]}) in vault"
        f" {store.vault_names.label(change.vault_id)},"
        f" but {reason}. Your node still allows only requests that are allowed both before and after this"
        " change. Ask the other holders whether they approved it. If it really failed, or you no longer"
        " want it, press Lift the restriction under Vaults on your node's page, or"
        f" run `changes lift {change.request_id}` on your node.{advise_on_late_promotion(change)}"
    )
    if store.notices.add(HolderNotice(f"{EVENT} unverified {change.digest}", text, store.now())):
        store.log("change_not_verified", text)


def notify_group_erased(store: NodeStore, intent: Intent, policy: VaultPolicy) -> None:
    """Tell the holder that this node has verified an Erase of one of its groups (R16)."""
    text = (
        f"The Main group of vault {store.vault_names.label(intent.vault_id)} approved"
        f" Erase request {intent.request_id}. Your node no"
        f" longer uses its shares of group {intent.target.group_id}, and will erase them at"
        f" {format_utc(store.now() + policy.erase_grace)} at the earliest. Confirm this with a holder of"
        " the Main group. Once your node has erased the shares, destroy the backups that contain them. Keep"
        " this node until the Main group has completed its next Refresh."
    )
    store.notices.add(HolderNotice(f"{EVENT} erase {intent.digest().hex()}", text, store.now()))
    store.log("group_retired", text)


def notify_unread_policies(store: NodeStore) -> None:
    """Ask the holder, once for each vault, to read a policy that this node has never shown (R12)."""
    for vault_id in seen_policies.iterate_readable(store):
        text = (
            f"Your node has never shown you the policy and the address book of vault"
            f" {store.vault_names.label(vault_id)}, which a compromised coordinator could have chosen. Read"
            f" them under Vaults on your node's page, or run `vault-policy confirm {vault_id}`."
        )
        if store.notices.add(HolderNotice(f"{EVENT} unread {vault_id}", text, store.latest_time())):
            store.log("policy_unread", text)


def check_expired_changes(store: NodeStore) -> None:
    """Report the pending changes that have expired, because a coordinator can also stay silent about them."""
    for change in store.pending_changes.all():
        if store.now() >= change.parsed_intent.expires:
            notify_change_not_verified(
                store, change, "it expired before your node received proof that it succeeded"
            )
