"""The read-only pages of transfers: the queues of a vault's accounts, and the page of one transfer."""

from collections import Counter
from dataclasses import dataclass
from itertools import groupby
from typing import Any, cast
from uuid import UUID

from django.core.paginator import Page, Paginator
from django.db.models import OuterRef, QuerySet
from django.http import Http404, HttpRequest, JsonResponse
from django.urls import reverse

from chains.amounts import format_decimal
from chains.evm_networks import evm_chain
from quorate.bitcoin.models import BitcoinAttempt, BitcoinTransfer, NetworkCursor
from quorate.bitcoin.representation import format_rate
from quorate.dashboard import actions
from quorate.dashboard.payments import transfer_details
from quorate.dashboard.payments.payment_status import AnyAttempt, AnyTransfer
from quorate.dashboard.permissions import Viewer
from quorate.dashboard.views import TemplateAndContext, live_update_response
from quorate.payments.drivers import list_drivers
from quorate.payments.evm.selectors import has_attempt
from quorate.payments.models import OPEN_STATES, Account, Transfer, TransferState
from tss import freezes
from tss.models import State
from tss.reports.explanation import explain_request
from vaults import policies
from vaults.models import Vault
from vaults.selectors import parse_id
from wire.policy.address_book import AddressBook
from wire.typed_input import chain_name

# A queue shows its first transfers, which are those that can delay the others.
_QUEUE_SIZE = 20
# A sweep gives each of its addresses a queue.
_QUEUES_PER_PAGE = 5
# A page reads at most this many queued transfers, which is enough for the largest sweep.
MAX_IN_FLIGHT = 2000
_GWEI_DECIMALS = 9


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


def transfer_page(request: HttpRequest, viewer: Viewer, transfer_id: str) -> TemplateAndContext:
    transfer = get_transfer_or_404(viewer, transfer_id)
    return "dashboard/transfer.html", {
        "title": "Transfer",
        "live_url": reverse("admin:transfer_live", args=[transfer.pk]),
        **_transfer_context(viewer, transfer),
    }


def transfer_live(request: HttpRequest, viewer: Viewer, transfer_id: str) -> JsonResponse:
    """Return the current HTML of a transfer's page, for live.js."""
    transfer = get_transfer_or_404(viewer, transfer_id)
    context = _transfer_context(viewer, transfer)
    return live_update_response(request, transfer.state, context["line"].status.label, context, ("transfer",))


def get_transfer_or_404(viewer: Viewer, transfer_id: str) -> AnyTransfer:
    """Return the transfer with this id. Raises Http404 if it does not exist or the viewer may not see it."""
    for driver in list_drivers():
        rows = driver.transfers.select_related("account", "vault").prefetch_related("attempts__request")
        if found := viewer.filter_visible(rows, "organisation").filter(pk=parse_id(transfer_id)).first():
            return cast(AnyTransfer, found)
    raise Http404("transfer")


def _transfer_context(viewer: Viewer, transfer: AnyTransfer) -> dict[str, Any]:
    (line,) = transfer_details.describe_transfers(
        [transfer], book := policies.current_policy(transfer.vault).book
    )
    if isinstance(transfer, Transfer):
        outputs, error = [], transfer.account.provider_error
    else:
        outputs = list(transfer_details.describe_outputs(transfer, book))
        error = "".join(each.error for each in NetworkCursor.objects.filter(pk=transfer.account.network))
    attempts: list[AnyAttempt] = list(transfer.attempts.all())
    is_unmined = transfer_details.is_unmined(transfer)
    return {
        "transfer": transfer,
        "line": line,
        "is_live": transfer_details.is_moving(transfer),
        "is_unmined": is_unmined,
        "may_be_paid": is_unmined and any(each.signed for each in attempts),
        "is_frozen": is_unmined and freezes.find_active_freeze(transfer.vault_id) is not None,
        # A transfer has no state of its own for a request that is approved and waits for a node.
        "waits": [explain_request(each.request) for each in attempts if each.request.state == State.APPROVED],
        "acts": actions.transfer_actions(viewer, transfer),
        "attempts": [(each, _describe_price(each)) for each in attempts],
        "outputs": outputs,
        "provider_error": error,
    }


def _describe_price(attempt: AnyAttempt) -> str:
    if isinstance(attempt, BitcoinAttempt):
        return f"{format_rate(attempt.fee_rate)} sat/vB"
    return f"at most {format_decimal(attempt.transaction.gas_price, _GWEI_DECIMALS)} gwei per gas"


def select_unmined_bitcoin(vault: Vault) -> "QuerySet[BitcoinTransfer]":
    rows = BitcoinTransfer.objects.filter(account__vault=vault, state__in=OPEN_STATES, outcome="")
    return rows.order_by("created_at").prefetch_related("account", "attempts")


def select_queued(vault: Vault) -> "QuerySet[Transfer]":
    """Select the vault's transfers that are in no block yet, and that the coordinator will send."""
    is_sent = has_attempt(transfer=OuterRef("pk"), withheld=False)
    return Transfer.objects.filter(is_sent, vault=vault, state__in=OPEN_STATES, outcome="")


def is_crowded(vault: Vault) -> bool:
    """Return whether the vault has more queued transfers than a page reads."""
    return bool(select_queued(vault).order_by("created_at").values("pk")[MAX_IN_FLIGHT:][:1])


def count_signed(vault: Vault) -> int:
    """Return how many of the queued transfers that a page reads are signed."""
    bitcoin = select_unmined_bitcoin(vault).exclude(state=TransferState.AWAITING_APPROVAL).count()
    return bitcoin + sum(
        1 for state in _list_oldest(vault, "state") if state != TransferState.AWAITING_APPROVAL
    )


def find_queued_accounts(vault: Vault, page: str | None) -> "Page[int]":
    """Return a page of the ids of the accounts with a queue: the longest queue first, and then the oldest."""
    ids = [account for account, _ in Counter(_list_oldest(vault, "account")).most_common()]
    return Paginator(ids, _QUEUES_PER_PAGE).get_page(page)


def _list_oldest(vault: Vault, column: str) -> list[Any]:
    rows = select_queued(vault).order_by("created_at", "account")
    return list(rows.values_list(column, flat=True)[:MAX_IN_FLIGHT])


def _list_queued_ids(vault: Vault, account_ids: list[int]) -> dict[int, list[UUID]]:
    """Return the ids of each account's first queued transfers in their order, with one query."""
    queued = select_queued(vault).order_by("nonce", "created_at").values("pk")
    rows = Transfer.objects.order_by().values_list("nonce", "created_at", "pk", "account")
    parts = (rows.filter(pk__in=queued.filter(account=each)[:MAX_IN_FLIGHT]) for each in account_ids)
    ids: dict[int, list[UUID]] = {each: [] for each in account_ids}
    for _, _, pk, account in sorted(rows.none().union(*parts, all=True)):
        ids[account].append(pk)
    return ids


def load_queues(
    viewer: Viewer, vault: Vault, book: AddressBook, account_ids: list[int]
) -> list[AccountQueue]:
    """Return the queues of these accounts, in the same order."""
    ids = _list_queued_ids(vault, account_ids)
    rows = Transfer.objects.filter(pk__in=[pk for own in ids.values() for pk in own[:_QUEUE_SIZE]])
    first = rows.select_related("account").order_by("account", "nonce", "created_at")
    queues = []
    for account, group in groupby(first.prefetch_related("attempts"), key=lambda each: each.account):
        transfers = list(group)
        queues.append(
            AccountQueue(
                account,
                chain_name(evm_chain(account.chain_id)),
                len(ids[account.pk]),
                transfer_details.describe_transfers(transfers, book),
                actions.fill_gap_actions(viewer, transfers[-1]),
            )
        )
    return sorted(queues, key=lambda each: account_ids.index(each.account.pk))


def describe_waiting_bitcoin(vault: Vault, book: AddressBook) -> list[transfer_details.TransferLine]:
    return transfer_details.describe_transfers(select_unmined_bitcoin(vault)[:_QUEUE_SIZE], book)
