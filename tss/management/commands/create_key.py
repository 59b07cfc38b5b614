"""Management command that creates a vault with its Main group and requests its first key."""

from typing import Any

from django.core.management.base import CommandError, CommandParser
from django.db.models import Q
from django.utils import timezone

from foundation.app_settings import app_settings
from tss import services
from tss.models import OPEN_STATES, State, TssRequest
from tss.reports.review_flags import describe_consequences
from vaults.management.command_helpers import ServiceCommand, print_json, resolve_organisation, shell_actor
from vaults.models import EnrolmentCode, Holder, Node, NodeKind, Organisation
from vaults.selectors import retired_nodes
from vaults.text_validation import split_commas
from wire.typed_input import normalize_text


class Command(ServiceCommand):
    help = (
        "Request a vault's first key from its holders. The vault and its Main group are created if they do "
        "not exist. Run the same command again to see the state of the request."
    )

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--vault", required=True, help="The name of the vault.")
        parser.add_argument(
            "--holders", required=True, help="The names or ids of the holders' nodes, separated by commas."
        )
        parser.add_argument(
            "--threshold",
            required=True,
            type=int,
            help="The number of holders that are needed to use the key.",
        )
        parser.add_argument(
            "--organisation",
            default="",
            help="The id of the organisation. Optional if there is only one organisation.",
        )
        parser.add_argument("--history", choices=["proved"], help="Optional: every new key is proved.")
        parser.add_argument(
            "--requester-votes",
            action="store_true",
            help="Count a holder's approval of their own request. Another person must still approve.",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        organisation = resolve_organisation(options["organisation"])
        nodes = _find_nodes(organisation, split_commas(options["holders"]))
        request = services.request_first_key(
            actor=shell_actor(),
            organisation=organisation,
            vault_name=options["vault"],
            nodes=nodes,
            threshold=options["threshold"],
            requester_votes=options["requester_votes"],
        )
        print_json(
            self.stdout,
            vault_id=str(request.vault_id),
            key_share_holder_group_id=str(request.target_group_id),
            tss_request_id=request.id,
            digest=request.digest,
            state=request.state,
        )
        # These hints go to stderr, because scripts parse stdout. They are not errors, so they are not
        # coloured.
        for warning in () if request.vault.history_tip else describe_consequences(request):
            self.stderr.write(warning)
        for line in _next_steps(request):
            self.stderr.write(line, str)


def _find_nodes(organisation: Organisation, names: list[str]) -> list[Node]:
    """Return the nodes with these names or ids, in order. Raises CommandError listing all unknown ones."""
    usable = Node.objects.filter(Q(organisation=organisation) | Q(kind=NodeKind.SERVICE))
    usable = usable.exclude(pk__in=retired_nodes())
    nodes, faults = [], []
    for name in names:
        match [*usable.filter(Q(name__in=(name, normalize_text(name))) | Q(pk=name)).order_by("enrolled_at")]:
            case [node]:
                nodes.append(node)
            case []:
                faults.append(_explain_unknown_node(organisation, name))
            case matches:
                faults.append(
                    f"Several nodes are named {name}. Use one of these ids instead: "
                    f"{', '.join(n.pk for n in matches)}"
                )
    if faults:
        enrolled = ", ".join(usable.order_by("name").values_list("name", flat=True)[:20]) or "none"
        raise CommandError("\n".join((*faults, f"Enrolled nodes: {enrolled}")))
    return nodes


def _explain_unknown_node(organisation: Organisation, name: str) -> str:
    """Return the error message for a holder name that matches no enrolled node."""
    codes = EnrolmentCode.objects.filter(organisation=organisation, name=name, used_at=None)
    if codes.filter(expires_at__gt=timezone.now()).exists():
        return f"The node {name} has an enrolment code, but has not enrolled yet."
    return f"There is no node with the name or id {name}."


def _next_steps(request: TssRequest) -> list[str]:
    """Return the lines that tell the user what to do next about the KeyGen request."""
    if request.state == State.SUCCEEDED:
        return [
            "The key has been generated. The holders should now compare the root keys: quorate-signer keys"
        ]
    if request.state not in OPEN_STATES:
        return [f"The request has ended in the state {request.state}: {request.state_reason}"]
    decided = set(request.approvals.values_list("node_id", flat=True))
    waiting = [
        holder
        for holder in Holder.objects.filter(group=request.target_group).order_by("index")
        if holder.node_id not in decided
    ]
    if not waiting:
        return ["All holders have voted. Run the same command again to see the result."]
    signer = app_settings.SIGNER_COMMAND
    return [
        f"Each of these holders must approve on their own node before {request.expires_at:%Y-%m-%d %H:%M} "
        "UTC:",
        *(f"  {holder.name}: {signer} approve {request.id}" for holder in waiting),
        "A node refuses the request until it has pinned the other holders. Each holder must first compare "
        f"fingerprints with the others and run: {signer} pin",
    ]
