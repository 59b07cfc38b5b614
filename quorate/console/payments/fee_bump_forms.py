"""The forms for stuck payments: speeding one up, and cancelling it."""

from collections.abc import Callable
from functools import partial
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import MemberContext, as_form_errors, form_view, require_member
from quorate.console.payments import transfer_details
from quorate.console.payments.bitcoin_transfer_form import BitcoinFeeForm
from quorate.console.payments.payment_status import list_attempts
from quorate.console.payments.transfer_pages import get_transfer_or_404
from quorate.console.permissions import get_viewer
from quorate.console.requests.request_actions import RequestForm, preview_or_submit
from quorate.console.views import get_request_or_404
from quorate.payments.drivers import get_driver
from quorate.payments.models import AttemptState, BaseTransfer
from tss.abilities import CREATE_REQUEST_SCOPE
from tss.models import TssRequest
from tss.reports import labels, summaries
from tss.services import replace_request
from vaults import policies
from vaults.errors import wrong_state
from wire.signing.fee_bump import DEFAULT_RISE, MAX_RISE, MIN_RISE


class FeeBumpForm(RequestForm):
    instead = forms.ChoiceField(
        label="Action",
        choices=(
            ("same", "Speed up: send the same transaction with a higher fee"),
            ("nothing", "Cancel: replace it with a transaction that pays only the fee"),
        ),
        widget=forms.RadioSelect,
        initial="same",
    )
    rise = forms.IntegerField(
        label="Fee increase (%)",
        help_text="Cancelling also needs a higher fee, because the network prefers the transaction that "
        "pays more.",
        min_value=MIN_RISE,
        max_value=MAX_RISE,
        initial=DEFAULT_RISE,
    )
    field_order = ("instead", "rise", "description")

    def get_fees(self) -> dict[str, Any]:
        """Return the arguments for `prepare_replacement`."""
        return {"rise": self.cleaned_data["rise"]}


class BitcoinFeeBumpForm(FeeBumpForm, BitcoinFeeForm):
    field_order = ("instead", "fee_rate", "max_fee", "description")  # type: ignore[assignment]

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        del self.fields["rise"]
        self.fields[
            "fee_rate"
        ].help_text = f"By default it is {DEFAULT_RISE}% higher, or the current rate if that is more."
        self.fields[
            "max_fee"
        ].help_text = "By default, the limit of the original payment applies, if it had one."

    def get_fees(self) -> dict[str, Any]:
        return {"fees": self.fees}


# A kind of network whose fees are not raised by a percentage has its own form.
_FORMS: dict[str, type[FeeBumpForm]] = {"bitcoin_transfer": BitcoinFeeBumpForm}


def prepare_replacement(transfer: BaseTransfer, **terms: Any) -> Callable[..., TssRequest]:
    """Ask the RPC provider, and return the function that replaces the transfer for an `actor`."""
    driver = get_driver(transfer)
    return partial(driver.replace, driver.prepare_replacement(transfer, **terms))


@form_view
def replace(request: HttpRequest, request_id: str) -> HttpResponse:
    """Create a Sign request that replaces a pending transaction with one that pays higher fees."""
    row = get_request_or_404(get_viewer(request), request_id)  # type: ignore[arg-type]
    ctx = require_member(request, row.organisation_id, CREATE_REQUEST_SCOPE, vault_id=row.vault_id)
    transfer_ids = [each.transfer_id for each in list_attempts(row)]
    if len(transfer_ids) == 1:
        return HttpResponseRedirect(
            reverse("desk:replace_transfer", args=transfer_ids), preserve_request=True
        )
    if transfer_ids and ctx.post_data is None:
        return HttpResponseRedirect(f"{reverse('admin:request', args=[row.id])}#transfers")

    def create(values: dict[str, Any]) -> TssRequest:
        return replace_request(
            actor=ctx.actor,
            request=row,
            call_off=values["instead"] == "nothing",
            rise=values["rise"],
            description=values["description"],
        )

    return preview_or_submit(
        ctx,
        FeeBumpForm(ctx.post_data),
        create,
        title="Speed up or cancel a transaction",
        lead="After the replacement is signed, broadcast it in the same way as the original transaction. "
        "Only one of the two can be mined.",
        about=labels.replace_ids_with_names(summaries.summary_sentence(row), row),
        back=reverse("admin:request", args=[row.id]),
    )


@form_view
def replace_transfer(request: HttpRequest, transfer_id: str) -> HttpResponse:
    """Request a speed-up or a cancellation of a signed transfer. The query may preselect `instead`."""
    ctx, transfer = require_transfer(request, transfer_id)
    form_class = _FORMS.get(get_driver(transfer).event_family, FeeBumpForm)
    form = form_class(ctx.post_data, initial={"instead": request.GET.get("instead", "same")})
    prepared = None
    if form.is_valid() and request.POST.get("act") != "change":
        with as_form_errors(form):
            attempts = transfer.attempts.all()
            if transfer.is_open and all(each.state == AttemptState.PENDING for each in attempts):
                # Cancelling would end the request at once, which is not what the preview describes.
                raise wrong_state("The transfer is not signed yet. To stop it, cancel its request.")
            cancels = form.cleaned_data["instead"] == "nothing"
            prepared = prepare_replacement(transfer, cancels=cancels, **form.get_fees())

    def create(values: dict[str, Any]) -> TssRequest:
        assert prepared is not None  # noqa: S101 - the form has an error otherwise
        return prepared(actor=ctx.actor, description=values["description"])

    (line,) = transfer_details.describe_transfers([transfer], policies.current_policy(transfer.vault).book)
    key_name, key = transfer.conflict_key
    return preview_or_submit(
        ctx,
        form,
        create,
        title="Speed up or cancel a transfer",
        lead=f"The replacement has the same {key_name} and higher fees, and needs approval like any payment.",
        about=f"{line.title} to {line.name or line.recipient or 'a new contract'} on {line.chain}, with "
        f"{key_name} {key}.",
        caution="The original transaction may still be mined first. Only one of the two can be mined.",
        back=reverse("admin:transfer", args=[transfer.pk]),
    )


def require_transfer(request: HttpRequest, transfer_id: str) -> tuple[MemberContext, BaseTransfer]:
    transfer = get_transfer_or_404(get_viewer(request), transfer_id)  # type: ignore[arg-type]
    return require_member(
        request, transfer.organisation_id, CREATE_REQUEST_SCOPE, vault_id=transfer.vault_id
    ), transfer
