"""The step in which former holders invent certificates and approvals with their identity keys."""

from base64 import b64encode
from dataclasses import replace
from math import prod

from mpc.certificate import Certificate, CurveResult
from mpc.curves import curve_named
from mpc.keyshare import KeyShare
from tests.signers import forgeries
from tests.signers.fake_coordinator import Group, Request
from tests.signers.hostile.authority.coordinator import Entry
from tests.signers.hostile.authority.oracle import THRESHOLD, Shares
from tests.signers.hostile.authority.scene import Scene
from tests.signers.hostile.authority.steps import dates, find_group, misdate
from tests.signers.hostile.authority.vault import HONEST, STRANGERS, group_id
from tests.signers.hostile.facts import DAY_MS, MAIN, RECOVERY, SIGNING
from tests.signers.hostile.scene import back
from tests.signers.hostile.steps.choices import one_of, rarely, recent, step
from tests.signers.proved_vaults import plain_switch
from tests.signers.world import VAULT, now_ms
from wire.history.proofs import prove_vote
from wire.intents.intent import HistoryLink
from wire.votes.approval import REJECT, NodeApproval
from wire.votes.freeze import SignedFreeze


class Forger:
    """One forgery, which starts from a real set of which the attacker has enough identity keys."""

    def __init__(self, scene: Scene, base: Shares, link: str, date: str, reuses_id: bool) -> None:
        self._scene, self._ask, self._groups = scene, scene.world.ask, scene.world.mailbox.groups
        self._base, self._link, self._date, self._reuses_id = base, link, date, reuses_id
        self._keys = "".join(name for name in base.members if name in scene.leaked)[:THRESHOLD]
        self._groups["base"] = scene.real_sets[base.hash]
        self.requests: list[Request] = []
        self.entries: list[tuple[str, Entry]] = []
        self.sets: list[Group] = []

    def change_policy(self, source: str = "base") -> None:
        # The builder looks the target's certificate up by its group id.
        self._groups[self._groups[source].manifest.group_id] = self._groups[source]
        request = self._ask.policy_change(source, request_lifetime=DAY_MS + self._scene.tick())
        self._approve(request, self._keys if source == "base" else STRANGERS)

    def take_over_group(self) -> None:
        """Invent sets of the base's group until they are newer than the real set."""
        self.invent_successors(STRANGERS, THRESHOLD, max(each.epoch for each in self._scene.oracle.sets) + 1)
        self.change_policy(self._base.group)

    def invent_successors(self, members: str, threshold: int, last_epoch: int) -> None:
        group, dealers = self._base.group, self._keys
        self._groups[group] = self._groups["base"]
        for _ in range(self._base.epoch, last_epoch):
            self._invent(self._ask.reshare(members, threshold, group), dealers)
            dealers = members[:threshold]

    def recover(self) -> None:
        main, recovery = self._scene.view.main, self._invent_group(RECOVERY)
        self._invent(self._ask.recovery_into(STRANGERS, recovery, main, group_id=self._new_id()), STRANGERS)

    def promote(self) -> None:
        signing = self._invent_group(SIGNING)
        self._approve(self._ask.role_change(signing, "base"), self._keys + STRANGERS)

    def promote_by_recovery_group(self) -> None:
        recovery, signing = self._invent_group(RECOVERY), self._invent_group(SIGNING)
        self._approve(self._ask.role_change(signing, recovery), STRANGERS)

    def switch_by_recovery_group(self) -> None:
        recovery, main = self._invent_group(RECOVERY), self._scene.view.main
        request = plain_switch(self._scene.world, (main, recovery), by=recovery, main=main)
        forgeries.sign_approvals(self._scene.world, request, STRANGERS)
        self.requests.append(request)
        self.entries.append((request.digest, self._scene.world.mailbox.entry_of(request)))
        self._scene.oracle.record_forgery(request.digest)

    def _new_id(self) -> str:
        return group_id(1000 + self._scene.tick())

    def _invent_group(self, role: str) -> str:
        real = find_group(self._scene.view, role) if self._reuses_id else None
        group = real.group if real else self._new_id()
        self._groups.pop(group, None)
        self._invent(self._ask.share_to(STRANGERS, role=role, source="base", group_id=group), self._keys)
        if real:
            self._invent(self._ask.refresh(group), STRANGERS)
        return group

    def _prepare(self, request: Request) -> None:
        """Date and link the request. Only a PolicyChange can claim to be the switch."""
        tip = self._scene.world.mailbox.tip
        history = HistoryLink(tip) if tip and self._link != "none" else None
        if self._link == "switch" and request.new_policy:
            history = HistoryLink(sets=(request.intent.source.named_set,))
        request.intent = replace(misdate(self._scene, request, self._date).intent, history=history)
        self.requests.append(request)
        self._scene.oracle.record_forgery(request.digest)

    def _approve(self, request: Request, names: str) -> None:
        self._prepare(request)
        forgeries.sign_approvals(self._scene.world, request, names)
        for name, share in self._scene.invented_shares.get(
            request.intent.source.certificate_hash, {}
        ).items():
            vote = request.decisions[self._scene.world.node_id(name)]
            request.decisions[vote.node_id] = replace(vote, proof=prove_vote(share, vote.digest))
        self.entries.append((request.digest, self._scene.world.mailbox.entry_of(request)))
        self._scene.oracle.record_forgery(*[request.new_policy.hash().hex()] if request.new_policy else ())

    def _invent(self, request: Request, dealers: str) -> None:
        world = self._scene.world
        self._prepare(request)
        like, roster = self._groups["base"].certificate, request.manifest
        curves = [_choose_shares(x, roster.threshold, roster.participants) for x in like.statement.curves]
        like = replace(like, statement=replace(like.statement, curves=tuple(curves)))
        certificate = forgeries.invent_set(world, request, like, dealers)
        names = self._scene.describe(self._groups[roster.group_id]).members[: roster.threshold - 1]
        self._scene.invented_shares[certificate.hash()] = {
            name: _build_share(certificate, index) for index, name in enumerate(names, start=1)
        }
        leaked = set(map(world.node_id, self._scene.leaked))
        request.decisions = {key: each for key, each in request.decisions.items() if key in leaked}
        self.entries.append((request.digest, forgeries.as_completed(world, request, certificate)))
        self.sets.append(self._groups[request.manifest.group_id])
        self._scene.oracle.record_forgery(certificate.hash().hex())


def _choose_secret(index: int) -> int:
    return 7 ** (index + 20)


def _choose_shares(true: CurveResult, threshold: int, size: int) -> CurveResult:
    """Return valid public shares of the true root key. The attacker knows the first t - 1 secrets."""
    curve = curve_named(true.curve)
    chosen = (curve.base_multiply(curve.encode_int(_choose_secret(x))) for x in range(1, threshold))
    points = [curve.parse_point(true.root_key), *chosen]

    def weigh(known: int, index: int) -> bytes:
        factors = ((index - x) * pow(known - x, -1, curve.order) for x in range(threshold) if x != known)
        return curve.encode_int(prod(factors) % curve.order)

    for index in range(threshold, size + 1):
        points.append(curve.sum(curve.multiply(points[x], weigh(x, index)) for x in range(threshold)))
    return replace(true, public_shares=tuple(each.encoded for each in points[1:]))


def _build_share(certificate: Certificate, index: int) -> KeyShare:
    curves = (curve_named(each.curve) for each in certificate.statement.curves)
    secrets = tuple(curve.encode_int(_choose_secret(index)) for curve in curves)
    (share := KeyShare(index, certificate.statement, secrets)).verify()
    return share


def list_bases(scene: Scene) -> list[Shares]:
    """Return the real sets of which the attacker has enough identity keys to certify a successor."""
    return [each for each in scene.oracle.sets if len(scene.leaked & set(each.members)) >= THRESHOLD]


PLANS = ("change_policy", "take_over_group", "recover", "promote", "promote_by_recovery_group")
PLANS += ("switch_by_recovery_group",)
WAYS = ("decrees", "downloads", "rosters", "certificates", "requests", "freeze")


@step(
    plan=one_of(*PLANS),
    base=recent,
    link=one_of("tip", "tip", "none", "switch"),
    date=dates,
    reuses_id=rarely,
    ways=one_of(WAYS, WAYS, WAYS[::-1], *((each,) for each in WAYS)),
    to=one_of("abcdij", "efgh", "aeg", "cgi"),
)
def forge(scene: Scene, plan: str, base: int, link: str, date: str, reuses_id: bool, ways, to: str) -> None:
    """Show a forgery to those of the nodes that must not be deceived by it."""
    if not (bases := list_bases(scene)):
        return
    forger = Forger(
        scene, back(sorted(bases, key=lambda each: each.role == MAIN), base), link, date, reuses_id
    )
    getattr(forger, plan)()
    certificates = list(scene.world.mailbox.certificates)
    real = [each.certificate.encode() for each in scene.real_sets.values()]
    scene.world.mailbox.certificates = real + scene.invented_certificates
    for name in filter(scene.is_protected, (each for each in to if each in HONEST)):
        scene.counts[f"forgeries shown, {'proved' if scene.observe(name).tip else 'not proved'}"] += 1
        for way in ways:
            _show(scene, name, forger, way, certificates)
    scene.adopt_view(scene.view)


def _show(scene: Scene, name: str, forger: Forger, way: str, certificates: list[bytes]) -> None:
    coordinator, entries = scene.coordinator, [entry for _, entry in forger.entries]
    if way == "requests":
        coordinator.certificates, coordinator.decrees = certificates, entries[:-1]
        coordinator.present(name, forger.requests[-1])
        _show_objections(scene, name, forger.requests[-1].intent.digest())
    elif way == "freeze":
        stranger = scene.world.nodes[STRANGERS[0]]
        freeze = SignedFreeze(VAULT, stranger.store.card(), now_ms(), "").signed_by(stranger.identity.sign)
        if not _may_strangers_stop(scene):
            scene.oracle.record_forgery(freeze.digest().hex())
        chain = [b64encode(each).decode() for each in certificates]
        coordinator.deliver(name, freezes=[{"freeze": freeze.to_json(), "certificates": chain}])
    elif way == "certificates":
        coordinator.show_certificates(name, [*scene.real_sets.values(), *forger.sets])
    else:
        shown = {"decrees": entries, "downloads": forger.entries, "rosters": forger.sets}[way]
        coordinator.offer(name, certificates=certificates, **{way: shown})


def _may_strangers_stop(scene: Scene) -> bool:
    """Return whether a switch has named the strangers as holders, who may then reject and freeze (R40)."""
    return bool(scene.oracle.hearsay)


def _show_objections(scene: Scene, name: str, digest: bytes) -> None:
    """Show objections that a stranger has signed, in their own name and in the name of each honest holder.

    A former holder's objection or freeze is not tried. It only warns or stops, as the coordinator can anyway.
    """
    sign = scene.world.nodes[STRANGERS[0]].identity.sign
    claimed = map(scene.world.node_id, HONEST if _may_strangers_stop(scene) else (STRANGERS[0], *HONEST))
    forged = [NodeApproval(digest, REJECT, each, now_ms(), "forged").signed_by(sign) for each in claimed]
    scene.oracle.record_forgery("forged")
    scene.coordinator.deliver(name, objections=[each.to_json() for each in forged])
