"""Random changes of members, tiers, groups, outages, replacements and backups, each followed by trials.

The expectations come from experiments: a payment in every group, each member's requests, and the recovery
script on the saved kits.
"""

from contextlib import suppress
from itertools import product
from random import Random

import pytest
from django.db import transaction
from django.urls import reverse

from quorate.status.vault_health import NO_REQUESTER, PARTLY
from tests.chains import evm_builders
from tests.quorate.console.browsing import submit_form
from tests.quorate.console.vaults.team import team
from tests.signers.backup_files import PASSWORD
from tests.tss.real_vaults import PAYMENT
from tests.tss.simulation import SYSTEM
from tests.wire.batch_builders import evm_batch
from tss.models import OPEN_STATES, ShareSet
from tss.reports.participants import report_abilities
from tss.reports.review_flags import list_review_flags
from tss.selectors import open_votes
from tss.services import cancel_request
from tss.vote_tally import tally_votes
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Member, Node, Vault
from vaults.policies import current_policy
from vaults.services import HolderChoice
from verifier import quorate_recover

__all__ = ["team"]

pytestmark = pytest.mark.paired

LARGE_PAYMENT = evm_batch(evm_builders.transaction(evm_builders.PAYEE, value=10 * evm_builders.ETH))


class Month:
    """The steps. `replaced` has the nodes of which the console has said that they can no longer approve."""

    def __init__(self, team, seed):
        self.team, self.random, self.replaced = team, Random(seed), set()

    def holders(self):
        return sorted(
            {x.node.name for group in self.team.groups() for x in group.holders.all()} - self.replaced
        )

    def outage(self):
        self.team.offline = set(self.random.sample(self.holders(), self.random.choice((0, 1, 1, 2))))

    def save_kits(self):
        for name in self.random.sample(self.holders(), 2):
            self.team.offline.discard(name)
            self.team.save_kit(name)

    def keep_on_laptops(self):
        for name in self.holders():
            self.team.keep_on_laptop(name)

    def restore(self):
        self.team.offline.discard(name := self.random.choice(self.holders()))
        self.team.restore(name)

    def add_signing_group(self):
        self._deal(
            "SigningGroup",
            self.random.sample([*self.holders(), self.team.enrol()], self.random.choice((2, 3))),
        )

    def add_recovery_group(self):
        if not self.team.groups("RecoveryGroup"):
            self._deal("RecoveryGroup", [self.team.enrol(), self.team.enrol()])

    def delete_group(self):
        for group in self.team.groups("SigningGroup")[:1]:
            assert submit_form(self.team.admin, "delete_group", group.vault_id, group.id).status_code == 302

    def replace(self):
        if len(self.holders()) > 2:
            self.replaced.add(name := self.random.choice(self.holders()))
            self.team.replace(name)

    def renew_shares(self):
        for group in self.team.groups():
            seats = list(group.holders.order_by("index"))
            if any(each.replacement_id for each in seats):
                holders = [HolderChoice(each.replacement_id or each.node_id) for each in seats]
                self._try("Reshare", group, holders=holders, threshold=2)
            elif self.random.random() < 0.7:
                self._try("Refresh", group)

    def change_approvals(self):
        self._try("PolicyChange", None, policy={"required_approvals": self.random.choice((2, 3))})

    def change_members(self):
        """Give the administrator one or two of the nodes, and each other node to its own member."""
        ada, names = Member.objects.get(name="ada"), self.holders()
        hers = self.random.sample(names, self.random.choice((1, 1, 1, 2)))
        for name in names:
            member = Member.objects.filter(name=name).first() or self.team.add_owner(name, "approver")
            member.role = self.random.choice(("approver", "approver", "approver", "operator"))
            member.save()
            Node.objects.filter(name=name).update(owner=ada if name in hers else member)

    def change_tiers(self):
        tier = {"above": {"ETH": "5"}, "approvals": self.random.choice((3, 3, 4))}
        self._try("PolicyChange", None, policy={"spending": self.random.choice(([tier], [tier], []))})

    def change_own_vote(self):
        is_on = current_policy(Vault.objects.get()).requester_votes
        self._try("PolicyChange", None, policy={"requester_votes": not is_on})

    def _deal(self, type, names):
        main = str(self.team.groups("MainGroup")[0].id)
        self._try("KeyGenFromKeyGroup", self.team.real.group(*names, type=type), source_group_id=main)

    def _try(self, type, group, **fields):
        """Let all holders meet and approve a change, which the vault's state may well forbid."""
        team, self.team.offline = self.team, set()
        team.sync()
        requester = self.random.choice([SYSTEM, *list_requesters()])
        try:
            request = team.real.ask(type, group, actor=requester, **fields)
        except ServiceError:
            return
        is_flagged = "cannot_pay" in [each["code"] for each in list_review_flags(request)]
        could_pay = list_accepted_payments(team)
        team.sync()
        for node in team.real.nodes.values():
            record = node.store.requests.get(request.digest)
            if record and (record.verdict, record.state) == ("ask", "open"):
                node.approve(record)
        print("   ", type, state := finish(team, request))
        if state == "Succeeded":
            # During a replacement, the flag also considers the complete group.
            has_locked = bool(could_pay - list_accepted_payments(team))
            assert is_flagged == has_locked or (is_flagged and self.replaced)


def list_requesters():
    return [Actor.of_member(each) for each in Member.objects.exclude(role="approver").order_by("name")]


def is_accepted(team, actor, type, group=None, **fields):
    """Return whether the coordinator would create the request."""
    with suppress(ServiceError), transaction.atomic():
        team.real.ask(type, group, actor=actor, **fields)
        transaction.set_rollback(True)
        return True
    return False


def list_accepted_payments(team):
    trials = product(list_requesters(), team.groups(), (PAYMENT, LARGE_PAYMENT))
    return {batch for actor, group, batch in trials if is_accepted(team, actor, "Sign", group, batch=batch)}


def a_member_can_pay(team, batch):
    """Let the members try in turn, and compare each request with what the API says that people can do."""
    for actor, group in product(list_requesters(), team.groups()):
        if not is_accepted(team, actor, "Sign", group, batch=batch):
            continue
        request = team.real.ask("Sign", group, actor=actor, batch=batch)
        abilities = report_abilities(request)
        for member, shown in zip(Member.objects.order_by("name"), abilities["members"], strict=True):
            assert ("submit" in shown["can"]) == is_accepted(
                team, Actor.of_member(member), "Sign", group, batch=batch
            )
            assert ("vote" in shown["can"]) == open_votes().filter(
                request=request, node__owner=member
            ).exists()
        if finish(team, request) == "Succeeded":
            assert request.approvals.exclude(node__owner=actor.member).exists()
            return True
    return False


def check_members(team, label):
    ada = Actor.of_member(Member.objects.get(name="ada"))
    has_form = "obstacle" not in team.admin.get(reverse("desk:pay", args=[team.real.vault.pk])).context
    assert has_form == any(is_accepted(team, ada, "Sign", each, batch=PAYMENT) for each in team.groups())
    if label != "Cannot sign now":
        assert a_member_can_pay(team, PAYMENT) == (label != "Members cannot pay now")
    if label in ("Ready", "Large payments blocked"):
        assert a_member_can_pay(team, LARGE_PAYMENT) == (label == "Ready")
    if label == "Ready":
        assert any(is_accepted(team, x, "PolicyChange", policy={"erase_grace": 1}) for x in list_requesters())


def finish(team, request):
    if (state := team.run(request)) in OPEN_STATES:
        cancel_request(actor=SYSTEM, request=request)
    return state


def check_payments(team, replaced, tile):
    health = team.open("vault").context["health"]
    # A key at risk takes the label, and its text then says what stops payments.
    label = next((x.label for x in (NO_REQUESTER, PARTLY) if x.sentence in health.sentence), health.label)
    approvals, paid = dict(team.open("vault_policy").context["signing_groups"]), set()
    for group in team.groups():
        try:
            request = team.ask_payment(group)
        except ServiceError:
            continue
        state = finish(team, request)
        assert state in ("Succeeded", "AwaitingApproval"), request.state_reason
        (tally,) = tally_votes(request)
        assert tally.vote.needed == approvals[group]
        assert not {*map(team.id, replaced)} & {*tally.counting}
        if state == "Succeeded":
            assert request.ceremonies.count() == 1
            paid.add(group)
    print("   ", label)
    assert (label != "Cannot sign now") == bool(paid) == bool(tile)
    if label != "Members cannot pay now":
        assert (label == "A group cannot sign") == (set() < paid < set(approvals))
    return label


def check_backups(team, label, tile):
    kits = {name: quorate_recover.BackupFile(path, name) for name, path in team.kits.items()}
    unsaved, is_recoverable = set(), False
    for current in ShareSet.objects.filter(active=True, group__in=team.groups()):
        held = [
            x for kit in kits.values() for x in kit.shares() if x.share.set_id == current.certificate_hash
        ]
        unsaved |= {each.node.name for each in current.group.holders.all()} - {
            each.file.name for each in held
        }
        for each in held:
            each.file.unlock(PASSWORD.value.decode())
        if held:
            with suppress(quorate_recover.Fault):
                quorum = quorate_recover.ShareSetFiles(held[0].share, {x.share.index: x for x in held})
                is_recoverable = bool(quorate_recover.recover_keys(quorum))
    shown = team.open("vault_recovery").context
    assert {each.holder.node.name for each in shown["backups"] if not each.backed_up_at} == unsaved
    assert bool(shown["proved_at"]) == bool(tile) == is_recoverable
    assert label != ("Backups missing" if is_recoverable else "Ready")


def live_through(month, steps):
    for step in steps:
        print(step.__name__)
        step(month)
        month.team.sync()
        tiles = month.team.admin.get(reverse("admin:index")).context["health"]
        label = check_payments(month.team, month.replaced, tiles.can_sign)
        check_members(month.team, label)
        check_backups(month.team, label, tiles.recoverable)


STEPS = (
    *(
        Month.save_kits,
        Month.restore,
        Month.add_signing_group,
        Month.outage,
        Month.replace,
        Month.renew_shares,
    ),
    *(Month.keep_on_laptops, Month.delete_group, Month.add_recovery_group, Month.change_approvals),
    *(Month.change_members, Month.change_tiers, Month.change_own_vote),
)
_WEIGHTS = (4, 2, 2, 3, 1, 3, 1, 1, 1, 1, 2, 2, 2)


@pytest.mark.story
def test_the_console_keeps_its_promises_in_one_short_month(team):
    live_through(
        Month(team, 0),
        (
            Month.save_kits,
            Month.change_members,
            Month.change_tiers,
            Month.restore,
            Month.outage,
            Month.replace,
        ),
    )


@pytest.mark.campaign
@pytest.mark.parametrize("seed", range(20))
def test_the_console_keeps_its_promises_in_generated_months(team, seed):
    month = Month(team, seed)
    live_through(month, [Month.change_members] * (seed % 2) + month.random.choices(STEPS, _WEIGHTS, k=14))
