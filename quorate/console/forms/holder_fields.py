"""Form fields for choosing nodes and a threshold. They offer only the nodes that can receive a share."""

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any

from django import forms
from django.urls import reverse

from quorate.console.actions import ActionLink
from quorate.console.forms.base import MemberContext
from quorate.console.forms.guided_flow import Obstacle
from tss.builders.node_versions import find_min_software, supports
from tss.selectors import list_replaced_nodes
from vaults.models import Group, Node, NodeKind, Vault
from vaults.recovery_overlap import describe_overlap
from vaults.representation import is_online
from vaults.selectors import usable_nodes
from vaults.services import HolderChoice, create_group
from wire.holders.manifest import MAX_PARTICIPANTS

NOT_OFFERED = "This choice is not available, or is no longer available. Choose from the list below."
_REPLACED = "was replaced or is being replaced, and gets no new share because a thief may have it"


@dataclass(frozen=True)
class NodeOffer:
    """The nodes that a form offers, and the reasons why it does not offer the organisation's other nodes."""

    ctx: MemberContext
    nodes: list[Node]
    reasons: list[str]

    @property
    def choices(self) -> list[tuple[str, str]]:
        """Return the (id, label) choices for a node selection field."""
        names = Counter(node.name for node in self.nodes)
        return [(node.pk, _node_label(node, is_ambiguous=names[node.name] > 1)) for node in self.nodes]

    @property
    def left_out(self) -> list[Obstacle]:
        """Return the reasons, followed by the way to get another node."""
        return [*map(Obstacle, self.reasons), self.enrol_advice("Every holder needs a signer node.")]

    def enrol_advice(self, reason: str) -> Obstacle:
        """Return `reason` with a link that enrols a node and leads back here, or with whom to ask."""
        if self.ctx.organisation.pk not in self.ctx.viewer.administers:
            return Obstacle(f"{reason} Ask an administrator to enrol a new node.")
        query = {"next": self.ctx.request.get_full_path()}
        url = reverse("desk:new_node", args=[self.ctx.organisation.id], query=query)
        invite = ActionLink("Invite a new holder", reverse("desk:invite", args=[self.ctx.organisation.id]))
        return Obstacle(reason, (ActionLink("Enrol a new node", url), invite))

    def find_obstacle(self, minimum: int) -> Obstacle | None:
        """Return the obstacle if the offer has fewer than `minimum` nodes."""
        if len(self.nodes) >= minimum:
            return None
        text = f"A group needs at least {minimum} nodes. Available now: {len(self.nodes)}."
        return self.enrol_advice(" ".join((text, *self.reasons)))


def offer_nodes(
    ctx: MemberContext, exclusions: Mapping[str, str] = MappingProxyType({}), holders: Collection[str] = ()
) -> NodeOffer:
    """Offer the organisation's nodes and then the service signers, unless `exclusions` has their id or kind.

    Each exclusion is the rest of a sentence that starts with the node's name. A node is also left out if its
    software is too old, or if any vault has replaced it and it is not among the group's current `holders`.
    """
    rows = usable_nodes(organisation=ctx.organisation).defer("holder_card")
    nodes = sorted(rows.prefetch_related("owner"), key=lambda node: (node.organisation_id is None, node.name))
    replaced = dict.fromkeys(list_replaced_nodes(ctx.organisation.pk).difference(holders), _REPLACED)
    minimum = find_min_software()
    old = {
        x.pk: f"must first be upgraded to version {minimum} or newer"
        for x in nodes
        if not supports(x, minimum)
    }
    by_id = {**replaced, **old, **exclusions}
    reasons = {node: by_id.get(node.pk) or exclusions.get(node.kind) for node in nodes}
    return NodeOffer(
        ctx,
        [node for node in nodes if not reasons[node]],
        [f"{node.name} {reason}." for node, reason in reasons.items() if reason],
    )


def _node_label(node: Node, *, is_ambiguous: bool) -> str:
    notes = [] if node.organisation_id else ["service signer"]
    if node.owner and node.owner.name.casefold() != node.name.casefold():
        notes.append(f"owned by {node.owner.name}")
    notes += [f"id {node.pk[:14]}…"] if is_ambiguous else []
    notes += [] if is_online(node) else ["offline"]
    return f"{node.name} ({', '.join(notes)})" if notes else node.name


class HoldersForm(forms.Form):
    """The base form for choosing a group's holders and threshold. `checked` lists preselected node ids."""

    key_share_holders = forms.MultipleChoiceField(
        label="Holders",
        help_text="Each holder stores one key share on their own machine. A node that is offline must come "
        "online before its holder can approve.",
        widget=forms.CheckboxSelectMultiple,
        error_messages={"required": "Choose at least two holders.", "invalid_choice": NOT_OFFERED},
    )
    threshold = forms.IntegerField(
        label="Threshold",
        help_text="The number of holders needed to use the key. Choose fewer than all holders, such as 2 of "
        "3, so that the group can survive the loss of a holder.",
        min_value=2,
        max_value=MAX_PARTICIPANTS,
        initial=2,
    )

    def __init__(self, data: Any, offer: NodeOffer, checked: Collection[str] = (), **options: Any) -> None:
        super().__init__(data, **options)
        self.nodes = {node.pk: node for node in offer.nodes}
        field: Any = self.fields["key_share_holders"]
        field.choices = offer.choices
        field.initial = list(checked)

    def clean_key_share_holders(self) -> list[str]:
        chosen = list(dict.fromkeys(self.cleaned_data["key_share_holders"]))
        if not 2 <= len(chosen) <= MAX_PARTICIPANTS:
            raise forms.ValidationError(f"Choose at least two holders, and at most {MAX_PARTICIPANTS}.")
        return chosen

    def clean(self) -> dict[str, Any]:
        values: dict[str, Any] = super().clean() or {}
        chosen, threshold = values.get("key_share_holders"), values.get("threshold")
        if not chosen or not threshold:
            return values
        # R1: the nodes would refuse this group, but only after the request has been created.
        hosted = sum(self.nodes[node_id].kind == NodeKind.SERVICE for node_id in chosen)
        if threshold > len(chosen):
            self.add_error(
                "threshold", f"The threshold cannot be higher than the number of holders ({len(chosen)})."
            )
        elif hosted >= threshold:
            self.add_error(
                "threshold",
                f"The threshold must be higher than the number of service signers ({hosted}), or their "
                "operator could use the key alone.",
            )
        return values

    @staticmethod
    def holder_choices(values: dict[str, Any]) -> list[HolderChoice]:
        """Return the selected holders in the form that the services expect."""
        return [HolderChoice(tss_node_id=node_id) for node_id in values["key_share_holders"]]


class RequesterVotesField(forms.BooleanField):
    """The policy option `requester_votes`. For a new vault, it is ticked."""

    def __init__(self, *, initial: bool = False) -> None:
        super().__init__(
            label="Count a holder's approval of their own request",
            help_text="Another person must always approve too. Without this option, a holder who requests a "
            "payment from a 2-of-3 vault needs both others. Once the vault has a key, only a vote changes "
            "it.",
            required=False,
            initial=initial,
        )


def create_chosen_group(ctx: MemberContext, vault: Vault, type: str, values: dict[str, Any]) -> Group:
    """Create a group with the holders and the threshold of a valid `HoldersForm`."""
    holders, threshold = HoldersForm.holder_choices(values), values["threshold"]
    return create_group(
        actor=ctx.actor,
        vault=vault,
        type=type,
        participants=len(holders),
        threshold=threshold,
        holders=holders,
    )


class OverlapCheckedForm(HoldersForm):
    """The base form for a group that may be a Recovery group, which should not overlap with Main (R29)."""

    accept_overlap = forms.BooleanField(
        label="Allow a Recovery group with mostly the same holders as the Main group",
        help_text="Such a group would be lost together with the Main group.",
        required=False,
    )

    def check_overlap(self, values: dict[str, Any], main: Group) -> None:
        """Add an error if the chosen holders of a Recovery group overlap with `main` without consent."""
        chosen = values.get("key_share_holders")
        if not chosen or values["accept_overlap"]:
            return
        if problem := describe_overlap(chosen, [holder.node_id for holder in main.holders.all()]):
            self.add_error(
                "key_share_holders",
                f"{problem}. Choose at least two holders from outside the Main group, or allow the overlap "
                "below.",
            )


def group_label(group: Group) -> str:
    """Return a label such as "2 of Alice, Bob, Carol" for a group. Prefetch `holders`."""
    names = ", ".join(holder.name for holder in group.holders.all())
    return f"{group.threshold} of {names}"
