"""The page that lists what a member has, starts their off-boarding, and shows what is still missing."""

from django import forms
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect

from quorate.bulk import offboarding
from quorate.console.forms.base import as_form_errors, check_recent_login, form_view
from quorate.console.forms.holder_fields import NOT_OFFERED
from quorate.console.forms.review import require_review
from quorate.console.organisation.member_fields import load_member
from quorate.console.requests.request_progress import number_steps
from quorate.console.vaults.replace_node import list_places, offer_replacements

_STEPS = ("Withdraw access", "Request new shares", "Holders approve", "Nodes erase old shares")


@form_view
def offboard(request: HttpRequest, member_id: str) -> HttpResponse:
    ctx, member = load_member(request, member_id)
    found, form = offboarding.load_inventory(member), forms.Form(ctx.post_data)
    places = list(offboarding.select_unrequested(member).order_by("pk"))
    vacant, no_choice = {each.node_id for each in places if each.replacement_id is None}, None
    for node in (each for each in found.nodes if each.pk in vacant):
        offer = offer_replacements(ctx, list_places(node))
        no_choice = no_choice if offer.nodes else offer.enrol_advice(f"No node can replace {node.name} yet.")
        form.fields[node.pk] = forms.ChoiceField(
            label=f"Replacement for the node {node.name}",
            choices=[("", "Choose later"), *offer.choices],
            required=False,
            error_messages={"invalid_choice": NOT_OFFERED},
        )
    if for_others := [(str(x.row.pk), x.row.name) for x in found.credentials if not x.is_own]:
        form.fields["revoke"] = forms.MultipleChoiceField(
            label="Also revoke these keys and tokens, which the member created for others",
            help_text="The member may know their secrets. Programs that still use them stop at once.",
            choices=for_others,
            required=False,
            widget=forms.CheckboxSelectMultiple,
            error_messages={"invalid_choice": NOT_OFFERED},
        )
    require_review(request, form, (len(found.changes), [each.group_id for each in places]))
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            revoke = form.cleaned_data.pop("revoke", ())
            pairs = [
                {"tss_node_id": old, "new_tss_node_id": new} for old, new in form.cleaned_data.items() if new
            ]
            offboarding.offboard(actor=ctx.actor, member=member, replacements=pairs, revoke=revoke)
            return HttpResponseRedirect(request.path)
    missing = found.missing
    has_access = found.state == offboarding.NOT_STARTED or missing["access"] or missing["credentials"]
    awaits_votes = missing["replacements"] or missing["approver_entries"]
    open_steps = (has_access, places, awaits_votes, missing["erasures"], True)
    return ctx.render_form(
        form,
        "offboarding",
        title=f"Off-boarding of {member.name}",
        found=found,
        missing=missing,
        steps=number_steps(_STEPS, [*map(bool, open_steps)].index(True)),
        has_access=has_access,
        places=places,
        has_ended_groups=any(each.group.retired_at for each in found.shares),
        no_choice=no_choice,
        needs_recent=True,
    )
