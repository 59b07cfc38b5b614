"""All checks of one node, in order."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import partial

from mpc.certificate import Certificate
from mpc.errors import InvalidParameters
from mpc.session import SessionContext
from mpc.signing import EARLY, SIGN_ECDSA, SIGN_ECDSA_1, SigningContext
from signers.checks import chain, change, erase, former_main, pending, requesters, roster, votes
from signers.checks import intent as intents
from signers.checks.chain import Proofs
from signers.checks.context import weakens_protection
from signers.checks.decrees import apply_decrees
from signers.checks.frozen import check_not_frozen
from signers.checks.introduced import need_no_pin
from signers.checks.limits import NOT_NOW, Wanted, refusal
from signers.checks.policy import ASK, AUTO, BY_PASSKEY, ON_NODE, ON_NODE_ONLY, Policy, Rule
from signers.coordinator.answers import DecreeDocuments, Documents, ShownErasure, Start
from signers.errors import Refusal, contained, utc
from signers.store.anchors import NewestSet, holders_of
from signers.store.kept import Kept
from signers.store.pending_changes import PendingChange
from signers.store.private_keys import import_name
from signers.store.requests import CODE, OPERATOR, PEER, RULE, SUCCEEDED, RequestRecord
from signers.store.requests import PASSKEY as PASSKEY_VOTE
from signers.store.sealing import DataKey
from signers.store.shares import ACTIVATED, FINAL
from signers.store.store import Store
from wire.anchor import Anchor
from wire.approval import APPROVE, REJECT, WITHDRAW, Approval
from wire.assertion import PasskeyError
from wire.ballot import complete, holder_cards, verify_passkey
from wire.electorate import voters
from wire.electorate import votes as votes_of
from wire.fields import WireError
from wire.identity import BOTH, PASSKEY, HolderCard
from wire.intent import (
    ERASE,
    KEY_GEN_FROM_KEY_GROUP,
    POLICY_CHANGE,
    RECOVERY,
    RESHARE,
    ROLE_CHANGE,
    GroupReference,
    Intent,
    RetiredSets,
)
from wire.manifest import Manifest
from wire.passkey import PasskeyApproval
from wire.policy import VaultPolicy
from wire.session import MAX_ATTEMPTS, session_context, signing_context
from wire.slots import slots

DELAYED = "delayed"
NOT_AUTOMATIC = "not_automatic"
# The coordinator has reported the request as ended for good.
ENDED = "already_ended"
# Refusals that end without anybody changing a rule.
WAITING = (DELAYED, NOT_NOW, NOT_AUTOMATIC)
_BY_STRICTNESS = (AUTO, BY_PASSKEY, ASK, ON_NODE)


@dataclass(frozen=True)
class CheckedRequest:
    """A request that passed every check.

    source: the verified certificate of the set that deals or decides, None for KeyGen; rule: the local rule
    that allows it; voter: False for a holder that is only told (R17), and then rule is None;
    automatic: whether the rule approves by itself; by_passkey: whether a passkey vote is enough (R10);
    by_code: whether it is with a code that this node wrote to its holder (R33); pending: the unverified
    governance changes that the request was also checked against.
    """

    intent: Intent
    manifest: Manifest
    source_manifest: Manifest | None
    policy: VaultPolicy
    rule: Rule | None
    source: Certificate | None
    voter: bool
    automatic: bool = False
    by_passkey: bool = False
    by_code: bool = False
    pending: tuple[PendingChange, ...] = ()

    @property
    def digest(self) -> bytes:
        return self.intent.digest()


@dataclass(frozen=True)
class _Electorate:
    """What holds of a request whatever it signs: who decides, by which rosters, and from which set.

    own: this node's card; voter: whether it has a vote; quarantined: see _check_quarantine.
    """

    manifest: Manifest
    source_manifest: Manifest | None
    policy: VaultPolicy
    source: Certificate | None
    own: HolderCard
    voter: bool = False
    quarantined: bool = False


class Checks:
    """The checks of one unlocked node."""

    def __init__(self, store: Store, data_key: DataKey) -> None:
        self._store = store
        self._kept = Kept[_Electorate](store.database)
        self._data_key = data_key
        self._own_id = store.card().node_id
        former_main.record_from_history(store)

    @property
    def _peers(self) -> roster.Peers:
        # Read again: the command line may have changed the card meanwhile.
        store = self._store
        return roster.Peers(store.card(), store.pins, store.cards, self._data_key)

    @contained()
    def request(self, documents: Documents, policy: Policy) -> CheckedRequest:
        """All that can be checked before a decision. Raises Refusal.

        What it proves on the way, certificates and decrees, the node keeps.
        """
        intent = intents.parse_intent(documents.intent)
        requesters.check_signed_request(self._store, intent, documents.signed_request)
        intents.check_software(intent)
        intents.check_protocol(intent)
        intents.check_payloads(intent)
        if intent.protocol == SIGN_ECDSA_1:
            intents.check_no_downgrade(intent, self._store.peer_protocols.nodes_that_ran(SIGN_ECDSA))
        self.check_not_ended(documents.digest)
        self._check_organisation(intent)
        self.check_time(intent)
        found = self._electorate(intent, documents, policy)
        checked = partial(CheckedRequest, intent, found.manifest, found.source_manifest, found.policy)
        if not found.voter:
            return checked(None, found.source, voter=False)
        wanted, changes = self._wanted(intent, found.policy), pending.changes_for(self._store, intent)
        rule = policy.rule_for(wanted)
        rules = [rule, *pending.rules_after(changes, policy, wanted)]
        for each in rules:
            self._check_delay(intent, each)
        action = max((each.action for each in rules), key=_BY_STRICTNESS.index)
        # `both` means that a person looks at this node each time.
        method, quarantined = found.own.method, found.quarantined
        elsewhere = action != ON_NODE and method != BOTH and not quarantined
        elsewhere = elsewhere and not weakens_protection(self._store, intent, documents)  # R33
        alone = method == PASSKEY and intent.type in policy.passkey_alone
        return checked(
            rule,
            found.source,
            voter=True,
            automatic=action == AUTO and not quarantined and method != BOTH,
            by_passkey=elsewhere and (alone or action == BY_PASSKEY),
            by_code=elsewhere and intent.type not in ON_NODE_ONLY,
            pending=tuple(changes),
        )

    def anchor(self, intent: Intent) -> Anchor:
        """Return what this node knows of the request's vault. Raises Refusal."""
        return chain.known_anchor(self._store.anchors, intent, self._data_key).anchor

    def apply_changes(self, vault_id: str, proofs: Proofs, changes: Iterable[DecreeDocuments]) -> None:
        """Verify and apply the governance changes that are new to this node. Raises Refusal."""
        keep = partial(self._store.history.keep, proved=True)
        usable = (each for each in changes if not erase.promotes_erased_group(self._store, each))
        apply_decrees(self._store.anchors, self._known, self._peers, proofs, vault_id, usable, keep)

    def check_not_ended(self, digest: str) -> None:
        """Refuse a request that the coordinator has closed in any state but Failed (R13)."""
        if state := self._store.request_ids.final_state(digest):
            self._check_no_veto(bytes.fromhex(digest))  # A veto is the more precise reason.
            raise Refusal(ENDED, f"this request has ended ({state}) and never runs again: make a new one")

    def check_still_valid(self, checked: CheckedRequest) -> None:
        """Refuse the next round of a signature if this node has learned something against it since the start.

        The coordinator can hold a round back for ten minutes. Raises Refusal.
        """
        intent, anchors = checked.intent, self._store.anchors
        self.check_not_ended(checked.digest.hex())
        self._check_policy_is_current(intent, self.anchor(intent))
        group_id = (intent.source or intent.target).group_id
        if anchors.is_out_of_use(intent.vault_id, group_id):
            raise Refusal("source_retired", f"group {group_id} was retired during the signature")
        if not set(pending.changes_for(self._store, intent)) <= set(checked.pending):
            raise Refusal("pending_change", "this node has approved a governance change during the signature")

    def _electorate(self, intent: Intent, documents: Documents, policy: Policy) -> _Electorate:
        if intent.sign is None or documents.certificates or documents.decrees:
            return self._judged(intent, documents, policy)
        # What is to be signed, and when, is left out of what it is concluded from.
        same = replace(
            intent,
            request_id="",
            not_before=0,
            expires=intent.expires - intent.not_before,
            nonce=b"",
            description="",
            sign=None,
        )
        texts = (documents.manifest, documents.source_manifest, documents.policy, documents.new_policy)
        return self._kept.get((same, *texts), lambda: self._judged(same, documents, policy))

    def _judged(self, intent: Intent, documents: Documents, policy: Policy) -> _Electorate:
        """Raises Refusal."""
        peers = self._peers
        manifest = peers.manifest(documents.manifest, intent, intent.target)
        vault_policy = intents.check_policy(documents.policy, intent)
        intents.check_new_policy(documents.new_policy, intent)
        if intent.source is None:
            if documents.source_manifest:
                raise Refusal("unexpected_document", f"a {intent.type} has no source group")
            self._check_no_key_yet(intent)
            change.check_first(intent, manifest)
            self._check_brought(intent)
            source_manifest = certificate = None
        else:
            source_manifest = peers.manifest(documents.source_manifest, intent, intent.source)
            certificate = self._check_source(intent, intent.source, documents, manifest, source_manifest)
            change.check_eligible(intent, source_manifest, vault_policy.required_approvals)
            check_not_frozen(self._store, intent)
        if intent.export is not None:
            peers.check_recipient(intent.export, intent.vault_id)
            if intent.export.node_id in self._store.anchors.revoked(intent.vault_id):
                raise Refusal("revoked_node", "the recipient was replaced in this vault (R6)")
        found = _Electorate(manifest, source_manifest, vault_policy, certificate, peers.own)
        if self._own_id not in voters(votes_of(intent, manifest, vault_policy)):
            self._check_told(intent, manifest, source_manifest)
            return found
        introduced = self._introduced(intent, manifest, source_manifest, policy)
        self._check_roster(intent, manifest, source_manifest, vault_policy, introduced)
        return replace(found, voter=True, quarantined=self._check_quarantine(intent, manifest))

    def start(self, record: RequestRecord | None, start: Start, policy: Policy) -> CheckedRequest:
        """All that must hold before the first message of an attempt. Raises Refusal.

        record: the request as this node stored it when it decided; start: what the coordinator presents now.
        """
        attempt = start.attempt
        if record is None:
            raise Refusal("not_approved_here", "this node has never been asked about this request")
        if record.result == SUCCEEDED:
            raise Refusal("already_succeeded", "this request has succeeded and is never run again")  # R20
        checked = self.request(start.documents, policy)
        intent = checked.intent
        if not intent.runs_ceremony:
            raise Refusal("no_ceremony", f"a {intent.type} runs no protocol")
        self._check_still_automatic(checked, policy)
        approved = self._approved(checked, start.documents)
        votes.check_votes(intent, checked.manifest, checked.policy, approved)
        pending.check_votes_after(checked.pending, intent, checked.manifest, approved)
        votes.check_dealers(intent, start.dealers, approved)
        self._check_quarantined_start(intent, start.dealers)
        # R20: attempts only rise, at most five. Of a signature, EARLY takes the place of the first.
        if not (EARLY if intent.sign else 1) <= attempt <= MAX_ATTEMPTS:
            raise Refusal("too_many_attempts", f"attempt {attempt} is not between 1 and {MAX_ATTEMPTS}")
        if max(attempt, 1) <= record.attempt:
            words = "; a signing session does not outlive a restart (R23)" if intent.sign else ""
            raise Refusal(
                "stale_attempt", f"this node already entered attempt {record.attempt} of this request{words}"
            )
        return checked

    def erasure(self, shown: ShownErasure) -> CheckedRequest:
        """Verify a completed Erase on a node of the erased group. Raises Refusal.

        The node has no vote and its rules do not apply: the Main group's approvals and proof decide.
        """
        documents, peers = shown.documents, self._peers
        intent = intents.parse_intent(documents.intent)
        intents.check_software(intent)
        intents.check_protocol(intent)
        erase.check_proof(intent, shown.proof, self._store.now())
        assert intent.source is not None  # noqa: S101 - an Erase without a source does not parse
        manifest = peers.manifest(documents.manifest, intent, intent.target)
        main = peers.manifest(documents.source_manifest, intent, intent.source)
        policy = intents.check_policy(documents.policy, intent)
        certificate = self._check_source(intent, intent.source, documents, manifest, main)
        change.check_eligible(intent, main, policy.required_approvals)
        check_not_frozen(self._store, intent)
        presented, digest = votes.readable_decisions(documents.decisions), intent.digest()
        approved = votes.approvals(presented, intent, digest, holder_cards(manifest, main))
        taken_back = {each.node_id for each in self._known(digest) if each.decision != APPROVE}
        revoked = self._store.anchors.revoked(intent.vault_id)
        votes.check_votes(intent, manifest, policy, approved - taken_back - revoked)
        return CheckedRequest(intent, manifest, main, policy, None, certificate, voter=False)

    def _check_still_automatic(self, checked: CheckedRequest, policy: Policy) -> None:
        """Refuse an approval that was given in a way that the rule which fits now does not accept (R35).

        Approvals can be collected while `per_day` has room for each of them, and started after it is used up.
        """
        digest = checked.digest.hex()
        accepted = {RULE: False, PASSKEY_VOTE: checked.by_passkey, CODE: checked.by_code}
        origin = self._store.requests.decided_by(digest, self._own_id)
        if policy.version > 1 and not checked.automatic and not accepted.get(origin, True):
            self._store.requests.return_to_holder(digest, self._own_id)
            raise Refusal(
                NOT_AUTOMATIC, "the rule that approved this does not fit any more, so the operator decides"
            )

    def count(self, checked: CheckedRequest) -> None:
        """Note what a request pays, before the first share of its signatures is given out (R35).

        Raises Refusal NOT_NOW where another one has used up the day meanwhile.
        """
        wanted = self._wanted(checked.intent, checked.policy)
        with self._store.database.alone():
            if checked.rule is not None and not checked.rule.fits(wanted):
                raise refusal([checked.rule], wanted)
            self._store.payments.add(checked.digest.hex(), checked.intent.vault_id, wanted.payments)
            requesters.bind_external_id(self._store, checked.intent)
            self._store.slots.take(slots(checked.intent), checked.digest.hex())

    def session_context(self, checked: CheckedRequest, start: Start) -> SessionContext:
        """The context of an attempt to make shares. Raises Refusal: vault_busy, bad_session,
        not_a_participant."""
        intent = checked.intent
        running = self._store.sessions.running_in_vault(intent.vault_id)
        if running is not None and running.digest != start.documents.digest:
            raise Refusal("vault_busy", "another ceremony of this vault is running on this node")  # R24
        try:
            context = session_context(
                intent, checked.manifest, checked.source_manifest, start.attempt, start.dealers
            )
        except (InvalidParameters, WireError) as error:
            raise Refusal("bad_session", str(error)) from None
        self._check_takes_part(context)
        return context

    def signing_context(self, checked: CheckedRequest, start: Start) -> SigningContext:
        """The context of an attempt to sign; the messages are hashed here (R18). Raises Refusal: bad_session,
        not_a_participant."""
        roster = checked.source_manifest or checked.manifest
        try:
            context = signing_context(checked.intent, roster, start.attempt, start.dealers)
        except (InvalidParameters, WireError) as error:
            raise Refusal("bad_session", str(error)) from None
        self._check_takes_part(context)
        return context

    def _check_takes_part(self, context: SessionContext | SigningContext) -> None:
        if all(each.node_id != self._own_id for each in context.participants):
            raise Refusal("not_a_participant", "this node has no place in this attempt")

    def check_time(self, intent: Intent) -> None:
        """R15: by the node's own clock, behind which it never goes. Raises Refusal or NodeError
        clock_behind."""
        intents.check_time(intent, self._store.now())

    def keep_rejections(
        self,
        manifest: Manifest,
        source_manifest: Manifest | None,
        digest: bytes,
        decisions: Iterable[Approval] = (),
        passkeys: Iterable[PasskeyApproval] = (),
    ) -> bool:
        """Remember for ever what holders have rejected or withdrawn (R13).

        True when a withdrawal is news. Raises Refusal: rejected, or withdrawn where this node's own holder
        did.
        """
        cards = holder_cards(manifest, source_manifest)
        news = False
        for decision in decisions:
            if decision.decision == APPROVE or decision.digest != digest:
                continue
            if decision.node_id in cards and decision.verify(cards[decision.node_id].signing_key):
                added = self._store.requests.add_decision(decision, PEER)
                news = news or (added and decision.decision == WITHDRAW)
        for vote in passkeys:
            if vote.decision != APPROVE and _is_valid(vote, digest, cards):
                news = (self._store.passkeys.keep(vote) and vote.decision == WITHDRAW) or news
        self._check_no_veto(digest)
        return news

    def _check_no_veto(self, digest: bytes) -> None:
        for known in self._known(digest):
            if known.decision == REJECT:
                raise Refusal("rejected", f"{known.node_id} has rejected this request: {known.reason}")
            if known.decision == WITHDRAW and known.node_id == self._own_id:
                raise Refusal("withdrawn", "the holder of this node has taken its approval back")

    def _known(self, digest: bytes) -> list[Approval | PasskeyApproval]:
        """Every decision about the request that this node keeps."""
        return [
            *self._store.requests.decisions(digest.hex()),
            *self._store.passkeys.good(digest.hex()),
        ]

    # source and target

    def _check_organisation(self, intent: Intent) -> None:
        own = self._store.setting("organisation_id")
        if own and intent.organisation_id != own:
            raise Refusal("other_organisation", f"this node is enrolled with organisation {own}")

    def _check_no_key_yet(self, intent: Intent) -> None:
        # R26: for KeyGen, a node that activated a set of the group always refuses another: make a new group.
        for share in self._store.shares.of_group(intent.target.group_id):
            if share.state in (ACTIVATED, FINAL):
                raise Refusal(
                    "group_has_key", "this node already activated shares of this group: make a new group"
                )
        if self._store.anchors.get(intent.vault_id, self._data_key) is not None:
            raise Refusal("vault_has_key", "this node already knows a root key of this vault")

    def _check_brought(self, intent: Intent) -> None:
        """An Import names this node only if its operator has brought these very keys (N21)."""
        if intent.importer is None or intent.importer.node_id != self._own_id:
            return
        if self._store.private_keys.get(import_name(intent.vault_id, intent.expected)) is None:
            raise Refusal(
                "no_private_key",
                "this node is to bring private keys that it does not have: run `import bring`, and let the"
                " request name what that prints",
            )

    def _check_source(
        self,
        intent: Intent,
        source: GroupReference,
        documents: Documents,
        manifest: Manifest,
        source_manifest: Manifest,
    ) -> Certificate:
        """The chain from the anchor to the sets that the intent names, and what the type may do with them."""
        anchors, vault_id = self._store.anchors, intent.vault_id
        record = chain.known_anchor(anchors, intent, self._data_key)
        offered = chain.read_certificates(documents.certificates)
        proofs = Proofs(anchors, self._data_key, record.anchor, offered)
        self.apply_changes(vault_id, proofs, documents.decrees)
        anchor = self.anchor(intent)
        self._check_policy_is_current(intent, anchor)
        certificate = proofs.certified(source.certificate_hash, "source_not_certified")
        chain.check_source(source, source_manifest, certificate)
        anchors.trust(certificate, vault_id, self._data_key, group_id=source.group_id)
        target, held = intent.target, None
        if target.certificate_hash:
            held = proofs.certified(target.certificate_hash, "target_not_certified")
            if anchors.group_of(target.certificate_hash) not in ("", target.group_id):
                raise Refusal("target_mismatch", "the target's set is another group's")
        chain.check_newest(anchors, vault_id, source, source.epoch, "source")
        if self._own_id in source_manifest.node_ids:
            former_main.check_kept(anchors, self._peers, proofs, anchor, source, documents.decrees)
        held_epoch = held.statement.context.epoch if held else 0
        chain.check_newest(anchors, vault_id, target, held_epoch, "target", retired_too=intent.type == ERASE)
        change.check_change(intent, source, held, anchor, manifest)
        if intent.type == ERASE:
            erase.check_not_promoted(self._store, intent, anchor)
            erase.check_remaining_recovery(self._store, intent, proofs)
        for each in intent.retires:
            self._check_retired(each, proofs)
        return certificate

    def _check_retired(self, retired: RetiredSets, proofs: Proofs) -> None:
        """R26: the sets to erase are the last ones of their group, as far as this node knows or is shown.

        A node that knows no set of the group holds none to erase.
        """
        newest = self._store.anchors.newest(retired.group_id)
        if newest is None or newest == NewestSet(retired.epoch, retired.certificate_hash):
            return
        context = proofs.certified(retired.certificate_hash, "bad_retires").statement.context
        known = self._store.anchors.group_of(retired.certificate_hash)
        if (
            newest.epoch >= retired.epoch
            or context.epoch != retired.epoch
            or known not in ("", retired.group_id)
        ):
            raise Refusal("bad_retires", f"group {retired.group_id} uses epoch {newest.epoch}")

    def _check_policy_is_current(self, intent: Intent, anchor: Anchor) -> None:
        if intent.policy_hash != anchor.policy_hash:
            raise Refusal(
                "unknown_policy",
                "the request names another vault policy than the one that the holders approved last (R12)",
            )

    # roster

    def _check_told(self, intent: Intent, manifest: Manifest, source: Manifest | None) -> None:
        """R17: Main holders are told what a Recovery group does, members whom a change of members leaves out.

        Nobody else is shown what it has no vote in.
        """
        told: Collection[str] = ()
        if intent.type in (RECOVERY, ROLE_CHANGE):
            told = self._main_members(intent)
        elif intent.type == RESHARE and source is not None:
            told = source.node_ids
        elif intent.type == ERASE:
            told = manifest.node_ids
        if self._own_id not in told:
            raise Refusal(
                "not_a_member",
                "this node has no part in this request. If it should hold a share again, a Recovery or a"
                " change of members has to name it",
            )

    def _introduced(
        self, intent: Intent, manifest: Manifest, source: Manifest | None, policy: Policy
    ) -> Collection[str]:
        """Node ids of the roster for whom others answer, where the rules here let them (R5)."""
        if source is None or not intent.makes_shares or not policy.lets_introduce(intent.vault_id):
            return ()
        digest = intent.digest()
        # Whoever has a lost node could speak for it.
        revoked = self._store.anchors.revoked(intent.vault_id) | {each.old for each in intent.replaces}
        return need_no_pin(manifest, source, digest, self._store.introductions.of(digest.hex()), revoked)

    def _check_roster(
        self,
        intent: Intent,
        manifest: Manifest,
        source: Manifest | None,
        policy: VaultPolicy,
        introduced: Collection[str],
    ) -> None:
        if not intent.makes_shares:
            return  # nobody gets a share; the certified chain fixes who decides
        roster.check_not_revoked(manifest, self._store.anchors.revoked(intent.vault_id))
        peers = self._peers
        peers.check_all_pinned(manifest, introduced)
        peers.check_current(manifest)
        roster.check_thresholds(manifest)
        roster.check_operators(intent, manifest, source)
        if intent.type in (KEY_GEN_FROM_KEY_GROUP, RESHARE):
            roster.check_overlap(intent, manifest, self._main_members(intent))
        if intent.source is not None:
            own_groups = {
                share.group_id for share in self._store.shares.final() if share.vault_id == intent.vault_id
            }
            roster.check_shared_nodes(intent, policy, manifest, source, self._own_id, own_groups)
        peers.keep_cards(manifest)

    def _main_members(self, intent: Intent) -> set[str]:
        """The Main group's holders, as far as this node knows."""
        record = self._store.anchors.get(intent.vault_id, self._data_key)
        newest = self._store.anchors.newest(record.anchor.main_group_id) if record else None
        if newest is None:
            return set()
        certificate = self._store.anchors.certificate(newest.certificate_hash, self._data_key)
        return set(holders_of(certificate)) if certificate else set()

    def _wanted(self, intent: Intent, policy: VaultPolicy) -> Wanted:
        """What the rules look at."""
        digest = intent.digest().hex()
        own, now = self._store.requests.own_decision(digest, self._own_id), self._store.now()
        signed = partial(self._store.payments.of_the_day, intent.vault_id, now, digest)
        requester = partial(requesters.requester_of, self._store, digest)
        return Wanted(intent, policy.book, now, own.time if own else 0, signed, requester)

    def is_due(self, record: RequestRecord, policy: Policy) -> bool:
        """Whether a request that these checks refused with a code of WAITING has waited long enough."""
        intent = Intent.parse(record.intent.encode())
        try:
            with contained():
                rule = policy.rule_for(self._wanted(intent, VaultPolicy.parse(record.policy.encode())))
        except Refusal as refusal:
            return refusal.code != NOT_NOW
        return self._store.now() >= self._due_at(intent, rule)

    def _check_delay(self, intent: Intent, rule: Rule) -> None:
        """R17: time for the holders to object before this node agrees."""
        due = self._due_at(intent, rule)
        if self._store.now() < due:
            raise Refusal(DELAYED, f"the rule here waits until {utc(due)} before it agrees (R17)")

    def _due_at(self, intent: Intent, rule: Rule) -> int:
        """When the rule's delay is over, Unix milliseconds; counted from when the request was first shown."""
        record = self._store.requests.get(intent.digest().hex())
        # What could not be read yet was shown to nobody.
        first_seen = record.received_at if record and record.manifest else self._store.now()
        # A policy change lifts the freezes that are older than its not-before time. If a node approved it
        # ahead of that time, the change would also lift a freeze that came after the approval.
        earliest = intent.not_before if intent.type == POLICY_CHANGE else 0
        return max(first_seen + rule.delay * 1000, earliest)

    def _check_quarantine(self, intent: Intent, manifest: Manifest) -> bool:
        """Whether this node's share sets are older than its peers' (R30): then it may receive, not deal."""
        record = self._store.shares.quarantine(intent.vault_id)
        if record is not None and self._own_id not in manifest.node_ids:
            raise Refusal("quarantined", record.message)
        return record is not None

    def _check_quarantined_start(self, intent: Intent, dealers: tuple[str, ...]) -> None:
        record = self._store.shares.quarantine(intent.vault_id)
        if record is None:
            return
        own_id = self._own_id
        by_person = self._store.requests.decided_by(intent.digest().hex(), own_id) == OPERATOR
        if own_id in dealers or not by_person:
            raise Refusal("quarantined", record.message)

    # approvals

    def _approved(self, checked: CheckedRequest, documents: Documents) -> frozenset[str]:
        """Whose approvals are valid and stand. Raises Refusal."""
        intent, digest = checked.intent, checked.digest
        own = self._store.requests.own_decision(digest.hex(), self._own_id)
        # R13: only if its own operator or its own rule approved, whatever the coordinator shows.
        if not checked.voter or own is None:
            raise Refusal("not_approved_here", "neither the operator nor a rule of this node has approved")
        presented = votes.parse_decisions(documents.decisions)
        self.keep_rejections(
            checked.manifest, checked.source_manifest, digest, presented.by_node, presented.by_passkey
        )
        cards = holder_cards(checked.manifest, checked.source_manifest)
        # The own one by its signature too: a service signer's database may be a shared server.
        for decision in dict.fromkeys((own, *presented.by_node)):
            votes.check_approval(decision, intent, digest, cards)
        for vote in presented.by_passkey:
            votes.check_passkey_vote(vote, intent, digest, cards, self._newest_card(vote.node_id))
        by_node = {self._own_id} | {each.node_id for each in presented.by_node if each.decision == APPROVE}
        by_passkey = {each.node_id for each in presented.by_passkey if each.decision == APPROVE}
        # R13: what was taken back once does not count again.
        taken_back = {each.node_id for each in self._known(digest) if each.decision != APPROVE}
        approved = complete(cards, by_node, by_passkey)
        return approved - taken_back - self._store.anchors.revoked(intent.vault_id)

    def _newest_card(self, node_id: str) -> HolderCard | None:
        return self._store.card() if node_id == self._own_id else self._store.cards.newest(node_id)


def _is_valid(vote: PasskeyApproval, digest: bytes, cards: Mapping[str, HolderCard]) -> bool:
    try:
        verify_passkey(vote, digest, cards)
    except PasskeyError:
        return False
    return True
