"""The queues of a vault's EVM accounts on its Transactions tab, and the form that fills a gap in one."""

from collections import Counter
from dataclasses import dataclass
from itertools import groupby
from typing import Any

from django import forms
from django.core.paginator import Paginator
from django.http import Http404, HttpRequest, HttpResponse
from django.urls import reverse

from chains.evm_networks import evm_chain
from quorate.console import actions
from quorate.console.forms.base import as_form_errors, form_view
from quorate.console.payments import transfer_details
from quorate.console.payments.fee_bump_forms import require_transfer
from quorate.console.permissions import Viewer
from quorate.console.requests.request_actions import preview_or_submit
from quorate.evm import queues
from quorate.evm.transfers import replacement
from quorate.evm.transfers.preparation import PreparedTransfers
from quorate.payments.models import Account, Transfer, TransferState
from tss.models import TssRequest
from vaults.errors import wrong_state
from vaults.models import Vault
from wire.policy.address_book import AddressBook
from wire.typed_input import chain_name

# A queue shows its first transfers, which are those that can delay the others.
_QUEUE_SIZE = 20
# A sweep gives each of its addresses a queue.
_QUEUES_PER_PAGE = 5


@dataclass(frozen=True)
class AccountQueue:
    """The first of an account's `size` transfers that are in no block yet, in the order of their nonces."""

    account: Account
    chain: str
    size: int
    lines: list[transfer_details.TransferLine]
    acts: tuple[actions.ActionLink, ...]

    @property
    def is_blocked(self) -> bool:
        """Return whether the queue is held up. A single transfer that awaits approval delays nothing."""
        first, nonce = self.lines[0].transfer, self.account.blocked_nonce
        is_normal = (self.size, first.conflict_key[1], first.state) == (
            1,
            nonce,
            TransferState.AWAITING_APPROVAL,
        )
        return nonce is not None and not is_normal


def load_context(viewer: Viewer, vault: Vault, book: AddressBook, number: str | None) -> dict[str, Any]:
    """Return the context of one page of queues: the longest queue first, and then the oldest."""
    ids = [account for account, _ in Counter(queues.list_oldest(vault, "account")).most_common()]
    page = Paginator(ids, _QUEUES_PER_PAGE).get_page(number)
    return {
        "queues": _load_queues(viewer, vault, book, list(page)),
        "queue_page": page,
        "is_crowded": bool(page) and queues.is_crowded(vault),
    }


def _load_queues(
    viewer: Viewer, vault: Vault, book: AddressBook, account_ids: list[int]
) -> list[AccountQueue]:
    """Return the queues of these accounts, in the same order."""
    ids = queues.list_queued_ids(vault, account_ids)
    rows = Transfer.objects.filter(pk__in=[pk for own in ids.values() for pk in own[:_QUEUE_SIZE]])
    first = rows.select_related("account").order_by("account", "nonce", "created_at")
    found = []
    for account, group in groupby(first.prefetch_related("attempts"), key=lambda each: each.account):
        transfers = list(group)
        found.append(
            AccountQueue(
                account,
                chain_name(evm_chain(account.chain_id)),
                len(ids[account.pk]),
                transfer_details.describe_transfers(transfers, book),
                actions.fill_gap_actions(viewer, transfers[-1]),
            )
        )
    return sorted(found, key=lambda each: account_ids.index(each.account.pk))


@form_view
def fill_gap(request: HttpRequest, transfer_id: str) -> HttpResponse:
    """Request a gap filler for the unused nonce that holds up the queue of a transfer's account."""
    ctx, transfer = require_transfer(request, transfer_id)
    if not isinstance(transfer, Transfer):
        raise Http404("transfer")
    form, nonce = forms.Form(ctx.post_data), queues.find_gap(transfer.account)
    prepared: PreparedTransfers | None = None
    no_gap = "The queue of this address has no gap to fill."
    if form.is_valid() and request.POST.get("act") != "change":
        with as_form_errors(form):
            if nonce is None:
                raise wrong_state(no_gap)
            prepared = replacement.prepare_gap_filler(transfer.account, nonce)

    def create(values: dict[str, Any]) -> TssRequest:
        assert prepared is not None  # noqa: S101 - the form has an error otherwise
        return replacement.fill_gap(prepared, actor=ctx.actor).attempts.get().request

    return preview_or_submit(
        ctx,
        form,
        create,
        terms=nonce,
        title="Fill a nonce gap",
        lead="A gap filler is a transfer of nothing to the address itself. It costs only its fee, and lets "
        "the transfers behind it be mined.",
        about=no_gap if nonce is None else f"No transfer of {transfer.account.address} has nonce {nonce}.",
        caution="If the later transfers depend on a transaction that was meant to have this nonce, cancel "
        "them first.",
        back=reverse("admin:transfers", args=[transfer.vault_id]),
    )
