"""The comparison of the nodes' reports with the nonces that a restored vault has used."""

from collections import defaultdict

from django.db.models import Max, Min, Q

from quorate.payments.evm.provider import RpcProvider, has_provider
from quorate.payments.models import Account, VaultRestore
from quorate.payments.restore.rebuild import select_reported
from tss.documents import parse_intent
from tss.models import State
from wire.signing.conflict_keys import evm_payments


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
