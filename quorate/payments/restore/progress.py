"""What a restored vault still lacks: the answers of nodes, and transfers for the nonces that it has used."""

from collections import defaultdict
from dataclasses import dataclass

from django.db.models import Max, Min, Q

from quorate.payments.evm.provider import RpcProvider, has_provider
from quorate.payments.models import Account, NodeAnswer, VaultRestore
from quorate.payments.restore.rebuild import select_reported
from tss.documents import parse_intent, parse_manifest
from tss.models import ShareSet, State
from tss.nodes.sync_response import SIGNED_REPORTS_SINCE
from tss.representation import milliseconds
from tss.vault_state import select_epochs_ahead
from vaults.models import GroupType, Node
from wire.holders.manifest import Manifest
from wire.signing.conflict_keys import evm_payments
from wire.software_version import parse_version


@dataclass(frozen=True)
class Quorum:
    """The holders of a share set. `problems` says by node id why an answer is missing or does not count."""

    role: str
    threshold: int
    nodes: list[Node]
    problems: dict[str, str]

    @property
    def missing_answers(self) -> int:
        """Return how many more nodes must answer, so that the silent ones cannot have signed alone."""
        return max(0, len(self.problems) - self.threshold + 1)

    @property
    def rows(self) -> list[tuple[Node, str]]:
        return [(node, self.problems.get(node.pk, "")) for node in self.nodes]


def list_quorums(restore: VaultRestore) -> list[Quorum]:
    """Return the rosters that may have signed since the backup.

    The Main group always counts, because it may have created a Signing group that the database lacks.
    """
    groups = restore.vault.groups.exclude(type=GroupType.RECOVERY)
    was_in_use = Q(active=True) | Q(superseded_at__gt=restore.complete_until)
    texts = ShareSet.objects.filter(was_in_use, group__in=groups).order_by("pk").values_list("manifest")
    # A vault without a key may have received it after the backup.
    rosters = (
        parse_manifest(text) for (text,) in texts or groups.filter(retired_at=None).values_list("manifest")
    )
    distinct = {(each.group_id, each.threshold, each.node_ids): each for each in rosters}
    return [_load_quorum(restore, each) for each in distinct.values()]


def _load_quorum(restore: VaultRestore, roster: Manifest) -> Quorum:
    nodes, answers = Node.objects.in_bulk(roster.node_ids), NodeAnswer.objects.in_bulk(roster.node_ids)
    problems = {}
    for node_id in roster.node_ids:
        node, answer = nodes.get(node_id), answers.get(node_id)
        if answer is None or answer.question < milliseconds(restore.entered_at):
            is_old = node and node.software and parse_version(node.software) < SIGNED_REPORTS_SINCE
            problems[node_id] = "Its software is too old to answer." if is_old else "It has not answered."
        elif answer.complete_since >= milliseconds(restore.complete_until):
            problems[node_id] = "It cannot show all that it has signed since the backup."
    return Quorum(roster.role, roster.threshold, sorted(nodes.values(), key=str), problems)


def explain_silence(restore: VaultRestore, quorums: list[Quorum]) -> str:
    """Return why the nodes' answers may lack a signature, or "" if they cover every signing quorum."""
    if any(each.missing_answers for each in quorums):
        return "Too few nodes have said what they signed."
    if select_epochs_ahead(restore.vault_id).exists():
        return "A node has newer key shares than the database knows."
    return ""


def explain_unknown_nonces(restore: VaultRestore) -> str:
    """Name the nonces that were used since the backup without a known transfer. Raises ProviderUnavailable.

    This catches a node that lies or has lost its records unnoticed. It leaves out the many addresses that
    were only swept, because a sweep pays nobody.
    """
    reported = defaultdict(set)
    for request in select_reported(restore.vault):
        for each in evm_payments(parse_intent(request.intent)):
            reported[each.transaction.chain_id, each.item.path].add(each.transaction.nonce)
    paying = restore.vault.transfers.filter(sweep_id=None, fills_gap=False).values("account")
    sentences = []
    for account in Account.objects.filter(pk__in=paying).order_by("pk"):
        if not has_provider(account.chain_id):
            continue
        was_mined = Q(updated_at__lte=restore.complete_until) & ~Q(outcome="")
        bounds = account.transfers.aggregate(first=Min("nonce"), mined=Max("nonce", filter=was_mined))
        used = range(
            bounds["first"] if bounds["mined"] is None else bounds["mined"] + 1,
            RpcProvider(account.chain_id).transaction_count(account.address, "pending"),
        )
        signed = account.transfers.filter(nonce__gte=used.start, attempts__request__state=State.SUCCEEDED)
        known = {*signed.values_list("nonce", flat=True), *reported[account.chain_id, tuple(account.path)]}
        if count := len(used) - sum(each in used for each in known):
            first = next(each for each in used if each not in known)
            more = f" and {count - 1} more" if count > 1 else ""
            sentences.append(
                f"{account} has used nonce {first}{more}, for which no node has reported a transfer."
            )
    return " ".join(sentences)
