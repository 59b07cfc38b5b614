"""The endpoints that propose groups for pairing and relay its messages (`wire.holders.pairing`).

Nodes trust none of this: their holders verify it by comparing a code.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from datetime import timedelta
from itertools import batched, islice

from django.db import transaction
from django.db.models import Func, IntegerField, OuterRef
from django.utils import timezone

from tss.models import OPEN_STATES, PairingSlot, ShareSet, TssRequest, Voter
from tss.nodes.handlers import NodeRequest, authenticate, authenticate_empty, read_body
from vaults.models import Group, GroupStatus, Node, Vault
from vaults.services import lock_vault
from wire.codec.canonical_json import Json
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import MAX_PARTICIPANTS, Manifest
from wire.holders.pairing import (
    MAX_PAIRED_VAULTS,
    MAX_PROPOSALS,
    ListedVault,
    PairingEntry,
    PairingMessage,
    PairingProposal,
)
from wire.intents.intent import KEY_GEN_FROM_KEY_GROUP, RECOVERY, RESHARE, Intent
from wire.node_api.node_api_limits import MAX_VAULT_NAMES
from wire.policy.required_approvals import required_votes
from wire.policy.vault_policy import VaultPolicy
from wire.trust_anchor import vault_fingerprint_hash

# A waiting node asks every few seconds, but browsers slow a background tab down to once a minute.
_ABANDONED_AFTER = timedelta(minutes=2)
# This leaves room for a Signing group, a Recovery group and a Reshare in each vault of a full proposal.
_MAX_GROUPS = 3 * MAX_PAIRED_VAULTS


def handle_proposals(request: NodeRequest) -> dict[str, Json]:
    """Return the groups that the node can pair. Raises ServiceError like `handlers.handle_sync`."""
    node = authenticate_empty(request)
    return {"proposals": [proposal.to_json() for proposal in _list_proposals(node)]}


def handle_vault_names(request: NodeRequest) -> dict[str, Json]:
    """Return the names of the node's vaults, for its holder to confirm. Raises like `handle_proposals`."""
    vaults = Vault.objects.filter(groups__holders__node=authenticate_empty(request)).distinct()
    rows = vaults.order_by("-created_at").values_list("pk", "name")[:MAX_VAULT_NAMES]
    return {"vaults": [{"vault_id": str(vault_id), "name": name} for vault_id, name in rows]}


def handle_pair(request: NodeRequest) -> dict[str, Json]:
    """Store the node's message, and return the message of each person, or none for an unknown proposal.

    Raises ServiceError like `handlers.handle_sync`.
    """
    node = authenticate(request)
    with read_body(request) as fields:
        proposal_hash = fields.hex("proposal", 32)
        message = PairingMessage(fields.hex("commitment", 32), fields.optional_hex("nonce", 32))
    proposal = next((each for each in _list_proposals(node) if each.hash() == proposal_hash), None)
    if proposal is None:
        return {"messages": []}
    slots = PairingSlot.objects.filter(proposal=proposal_hash.hex())
    # All waiting nodes repeat their messages every few seconds, so a repeat must not queue for the vault.
    if not slots.filter(node=node, **message.to_json()).update(seen_at=timezone.now()):
        with transaction.atomic():
            lock_vault(Vault.objects.get(pk=proposal.vault_id))
            _store_message(node, proposal, message)
    stored = {
        slot.node_id: PairingMessage(bytes.fromhex(slot.commitment), bytes.fromhex(slot.nonce))
        for slot in slots
    }
    return {"messages": [stored.get(entry.node_id, PairingMessage()).to_json() for entry in proposal.people]}


def _store_message(node: Node, proposal: PairingProposal, message: PairingMessage) -> None:
    """Add a message to the proposal's current run. A commitment that comes too late starts the next run."""
    slots, now = PairingSlot.objects.filter(proposal=proposal.hash().hex()), timezone.now()
    own = slots.filter(node=node, commitment=message.commitment.hex())
    if message.nonce:
        own.update(nonce=message.nonce.hex())
    elif not own.update(seen_at=now):
        is_closed = slots.count() == len(proposal.people) or slots.exclude(nonce="").exists()
        (slots if is_closed else slots.filter(seen_at__lt=now - _ABANDONED_AFTER)).delete()
        PairingSlot(node=node, proposal=proposal.hash().hex(), seen_at=now, **message.to_json()).save()


def _list_proposals(node: Node) -> list[PairingProposal]:
    """Return the proposals in which the node is one of several people.

    Equal groups of several vaults are one proposal, if the nodes of all these people can read that.
    """
    groups = list(_list_proposed_groups(node))
    nodes = Node.objects.in_bulk(
        {card.node_id for _, x, dealers in groups for card in (*x.holders, *dealers)}
    )
    fingerprints = _load_vault_fingerprints({vault for vault, _, _ in groups})
    merged: dict[tuple[str, int, tuple[PairingEntry, ...], bool], set[ListedVault]] = {}
    for vault, manifest, dealers in groups:
        cards = [*manifest.holders, *dealers]
        people = [nodes[card.node_id] for card in cards if card.kind != "service"]
        if node in people and len(people) > 1 and len(cards) <= MAX_PARTICIPANTS:
            names = _distinct_names([nodes[card.node_id].name for card in cards])
            entries = tuple(
                PairingEntry(name, card.signing_key, card.encryption_key, card.kind, card not in dealers)
                for name, card in zip(names, cards, strict=True)
            )
            key = manifest.role, manifest.threshold, entries, vault in fingerprints
            listed = ListedVault(str(vault.pk), vault.name, fingerprints.get(vault, b""))
            merged.setdefault(key, set()).add(listed)
    proposals = (
        PairingProposal(x.vault_id, x.vault_name, x.vault_fingerprint, role, threshold, entries, tuple(more))
        for (role, threshold, entries, _), vaults in merged.items()
        for x, *more in batched(sorted(vaults, key=_order_of), MAX_PAIRED_VAULTS, strict=False)
    )
    return list(islice(proposals, MAX_PROPOSALS))


def _order_of(vault: ListedVault) -> tuple[str, str]:
    return vault.vault_name, vault.vault_id


def _list_proposed_groups(node: Node) -> Iterator[tuple[Vault, Manifest, list[HolderCard]]]:
    """Yield the vault, the roster and the further dealers of each group that is about to get shares.

    A vault's first group pairs before its KeyGen exists. For a later group, only a request names the dealers.
    """
    staying = Voter.objects.filter(request=OuterRef("pk"), counts_as_source=True, target=True)
    requests = TssRequest.objects.filter(
        organisation=node.organisation_id,
        state__in=OPEN_STATES,
        type__in=(KEY_GEN_FROM_KEY_GROUP, RECOVERY, RESHARE),
        voters__node=node,
    ).annotate(staying=staying.values(count=Func("pk", function="COUNT", output_field=IntegerField())))
    for request in requests.select_related("vault").order_by("-created_at")[:_MAX_GROUPS]:
        manifest = Manifest.parse(request.manifest.encode())
        yield request.vault, manifest, _list_further_dealers(request, manifest, request.staying)
    groups = Group.objects.filter(
        holders__node=node, status=GroupStatus.NEW, retired_at=None, vault__root_keys=None
    )
    for group in groups.select_related("vault").order_by("-created_at")[:_MAX_GROUPS]:
        yield group.vault, Manifest.parse(group.manifest.encode()), []


def _list_further_dealers(request: TssRequest, manifest: Manifest, staying: int) -> list[HolderCard]:
    """Return the people who may deal but get no share, unless the request can succeed without them.

    A holder who is being removed could otherwise block the pairing by staying away. `staying` is the number
    of source voters who get a share.
    """
    intent, policy = Intent.parse(request.intent.encode()), VaultPolicy.parse(request.policy.encode())
    vote = required_votes(intent, manifest, policy)[0]
    if staying >= vote.needed:
        return []
    source = Manifest.parse(request.source_manifest.encode())
    cards = [source.card_of(node_id) for node_id in vote.node_ids if node_id not in manifest.node_ids]
    return [card for card in cards if card.kind != "service"]


def _distinct_names(names: Sequence[str]) -> list[str]:
    """Append each entry's number to the names that several nodes have."""
    counts = Counter(names)
    return [name if counts[name] == 1 else f"{name} ({number})" for number, name in enumerate(names, start=1)]


def _load_vault_fingerprints(vaults: Collection[Vault]) -> dict[Vault, bytes]:
    """Return the fingerprints of those vaults that have a key."""
    first_sets = ShareSet.objects.filter(group__vault__in=vaults, previous_hash="")
    hashes = dict(first_sets.order_by("-pk").values_list("group__vault", "certificate_hash"))
    return {
        vault: vault_fingerprint_hash(
            str(vault.organisation_id), str(vault.pk), bytes.fromhex(hashes[vault.pk])
        )
        for vault in vaults
        if vault.pk in hashes
    }
