"""The onboarding checklist, which shows a new user what to set up before there is anything to approve."""

from dataclasses import dataclass

import product
from quorate.dashboard import account_urls
from quorate.dashboard.actions import Act, of_nodes, of_people, of_vaults
from quorate.dashboard.permissions import Viewer
from quorate.dashboard.vote_options import passkeys_of
from vaults.models import Member, Node
from vaults.selectors import groups_in_use


@dataclass(frozen=True)
class Step:
    """One item of the checklist.

    `acts` are the buttons that lead to the step. `done` is None if the coordinator cannot tell whether the
    step is complete.
    """

    text: str
    acts: tuple[Act, ...]
    done: bool | None = None


def first_steps(viewer: Viewer) -> tuple[Step, ...]:
    """Return the viewer's checklist. It is empty once a key exists and all their nodes have a passkey."""
    passkeys_per_node = [passkeys_of(node) for node in Node.objects.filter(owner__user=viewer.user)]
    has_key = groups_in_use().filter(vault__organisation__in=viewer.organisations).exists()
    if not viewer.organisations or (has_key and all(passkeys_per_node)):
        return ()
    steps = [] if has_key else _for_all(viewer)
    if passkeys_per_node:
        node_page = Act("Open my node's page", f"http://127.0.0.1:{product.NODE_PAGE_PORT}/")
        text = "Compare words with the other holders, and say where your node writes to you"
        steps.append(Step(text, (node_page,)))
        to_passkeys = Act("My passkeys", f"{account_urls.HOME}passkeys")
        steps.append(Step("Let your passkey approve for your node", (to_passkeys,), all(passkeys_per_node)))
    elif not viewer.administers:
        steps.append(Step("Wait until an administrator lets your node join: ask for its line", ()))
    if not has_key and viewer.works_in:
        steps.append(
            Step("Make a vault, once all holders have compared words", of_vaults(viewer), done=False)
        )
    return tuple(steps)


def _for_all(viewer: Viewer) -> list[Step]:
    """Return the steps that an administrator takes for the other members: inviting them and adding nodes."""
    if not viewer.administers:
        return []
    member_count = Member.objects.filter(organisation__in=viewer.administers).count()
    node_count = Node.objects.filter(organisation__in=viewer.administers).count()
    return [
        Step("Invite the people who shall approve", of_people(viewer), member_count > 1),
        Step("Let a node join for each of them", of_nodes(viewer), node_count > 1),
    ]
