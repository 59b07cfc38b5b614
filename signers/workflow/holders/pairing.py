"""One run of group pairing on a node, from its commitment to the pins that the holder confirms (R37)."""

import secrets
from collections.abc import Collection, Sequence

from signers.checks.holders import pairing_checks
from signers.coordinator.transport import call_outside
from signers.errors import NodeError, sanitize
from signers.store.tables.pins import Pin
from signers.workflow.history.anchor_fetch import anchor_from_origin
from signers.workflow.node import SignerNode
from wire.holders.pairing import PairingEntry, PairingMessage, PairingProposal
from wire.trust_anchor import TrustAnchor

MAX_RUNS_PER_DAY = 10
RUN_LIFETIME_MS = 3_600_000
_DAY_MS = 86_400_000
# This setting holds the times at which the node revealed a nonce, separated by spaces.
_REVEALED_AT = "pairing_runs"
_RENAMED = "TELL THE OTHERS: the coordinator calls it"
_CHECKED_HOW = "on a pairing call"


def list_names(node: SignerNode, proposal: PairingProposal) -> dict[str, str]:
    """Return a distinct name for each node id. A pinned node has its label, whatever the coordinator says."""
    labels, taken, now = node.store.pins.labels(), node.store.pins.taken_labels(), node.store.now()
    return {
        entry.node_id: labels.get(entry.node_id) or taken.take(sanitize(entry.name), now)
        for entry in proposal.entries
    }


def list_vaults(node: SignerNode, proposal: PairingProposal) -> list[str]:
    """Return each vault's id and its name after the pairing. Vaults with disputed names come first."""
    known, new, lines = node.store.vault_names.all(), _suggest_vault_names(node, proposal), []
    for vault in proposal.vaults:
        name = f'"{new[vault.vault_id]}" (new name)' if vault.vault_id in new else "has no usable name"
        if own := known.get(vault.vault_id):
            is_same = own.split() == vault.vault_name.split()
            name = f'"{own}"' + f' ({_RENAMED} "{vault.vault_name}")' * (not is_same)
        lines.append(sanitize(f"{vault.vault_id} {name}"))
    return sorted(lines, key=lambda line: _RENAMED not in line)


def list_disputed(node: SignerNode, proposal: PairingProposal) -> list[str]:
    """Return the lines to read out with the code, because a newcomer would accept swapped names unawares."""
    return [line for line in list_vaults(node, proposal) if proposal.more_vaults and _RENAMED in line]


def _suggest_vault_names(node: SignerNode, proposal: PairingProposal) -> dict[str, str]:
    return node.store.vault_names.suggest_many({each.vault_id: each.vault_name for each in proposal.vaults})


class PairingRun:
    """A run, which only the holder may start. It lives in memory, so a crash cannot lead to a second try.

    `code` is "" until all nonces have arrived, and `missing` has the people for whom the run waits.
    `new_anchors` has the trust anchors that the run would pin. Entries are numbered from 1. Raises NodeError.
    """

    def __init__(self, node: SignerNode, proposal: PairingProposal) -> None:
        pairing_checks.check_proposal(node.store, node.data_key, proposal)
        self._node, self.proposal = node, proposal
        self._check_run_limit()
        self.own_number = [entry.node_id for entry in proposal.entries].index(node.identity.node_id) + 1
        self.others = dict(enumerate(proposal.entries, start=1))
        del self.others[self.own_number]
        self.vouches = pairing_checks.can_vouch(node.store, proposal)
        self.new_anchors = self._fetch_new_anchors()
        self._new_names = _suggest_vault_names(node, proposal)
        self._nonce = secrets.token_bytes(32)
        self.commitment = proposal.commitment(node.identity.node_id, self._nonce)
        self._commitments: list[bytes] = []
        self._expires = node.store.now() + RUN_LIFETIME_MS
        self.code, self.has_ended = "", False
        self.missing: Sequence[PairingEntry] = ()

    def advance(self) -> None:
        """Send this node's message, and read the others'. Raises NodeError; repeat after a TransportError."""
        self._check_open()
        if not self._commitments:
            commitments = [message.commitment for message in self._exchange(b"")]
            if not self._has_all(commitments):
                return
            store = self._node.store
            # The coordinator learns the code from the nonce, so the run counts before the nonce leaves.
            with store.database.exclusive_transaction():
                store.set_setting(_REVEALED_AT, " ".join([*self._check_run_limit(), str(store.now())]))
            self._commitments = commitments
        if not self.code:
            messages = self._exchange(self._nonce)
            self._check_unchanged(messages)
            nonces = [message.nonce for message in messages]
            if self._has_all(nonces):
                self._check_openings(nonces)
                self.code = self.proposal.code(nonces)

    def confirm(self, ticked: Collection[int], voucher: int, vault_name: str, pinned_by: str) -> None:
        """Store all new pins, the new anchors and the vaults' names, or nothing. Raises NodeError.

        `ticked` has the entries that a person claimed, or that the holder accepts as a service signer.
        `voucher` is the entry of the current holder who vouched for the anchors, or 0. With several vaults,
        `vault_name` is not used, and the names are those of `list_vaults`.
        """
        self._check_open()
        if not self.code or set(ticked) != set(self.others):
            raise self.stop("not every entry of the list was claimed")
        if self.new_anchors and not (voucher in self.others and self.others[voucher].is_person):
            raise self.stop("no current holder vouched for the vault")
        node, store = self._node, self._node.store
        with store.database.exclusive_transaction():
            # The holder may have unpinned a node, or pinned an anchor, during the call.
            pairing_checks.check_proposal(store, node.data_key, self.proposal)
            if self.proposal.more_vaults:
                store.vault_names.set_many(self._new_names)
            else:
                store.vault_names.set(self.proposal.vault_id, vault_name)
            names = list_names(node, self.proposal)
            for entry in self.others.values():
                if store.pins.get(entry.node_id, node.data_key) is None:
                    identity = entry.node_id, entry.signing_key, entry.encryption_key, entry.kind
                    pin = Pin(*identity, names[entry.node_id], _CHECKED_HOW, pinned_by, store.now())
                    store.pins.add(pin, node.data_key)
            for anchor in self.new_anchors:
                if store.anchors.get(anchor.vault_id, node.data_key) is None:
                    how = f"{_CHECKED_HOW}, vouched for by {names[self.others[voucher].node_id]}"
                    node.pin_anchor(anchor, checked_how=how, pinned_by=pinned_by)
            store.log("paired", " ".join(entry.node_id for entry in self.others.values()))
        self.has_ended = True
        node.setup_reporter.send_if_changed(node.transport)

    def stop(self, reason: str) -> NodeError:
        """End the run for good, and return the error that says why."""
        self.has_ended = True
        self._node.store.log("pairing_stopped", reason)
        return NodeError("pairing_stopped", f"{reason}, so nothing was saved")

    def _check_open(self) -> None:
        if self.has_ended or self._node.store.now() > self._expires:
            raise self.stop("this pairing has ended or expired")

    def _check_run_limit(self) -> list[str]:
        """Return the times of the last day's runs. Raises NodeError if no further run is allowed."""
        store = self._node.store
        recent = [time for time in store.setting(_REVEALED_AT).split() if int(time) > store.now() - _DAY_MS]
        if len(recent) >= MAX_RUNS_PER_DAY:
            raise NodeError(
                "too_many_pairings",
                f"this node has run {MAX_RUNS_PER_DAY} pairings in 24 hours. If they failed, the coordinator"
                " may be compromised: tell the other holders. Wait a day, or compare whole fingerprints",
            )
        return recent

    def _fetch_new_anchors(self) -> list[TrustAnchor]:
        node, transport = self._node, self._node.transport
        listed = {
            vault.vault_id: vault.vault_fingerprint
            for vault in self.proposal.vaults
            if vault.vault_fingerprint and not node.store.anchors.get(vault.vault_id, node.data_key)
        }
        if not listed:
            return []
        origins = call_outside(
            "origins", (*listed,), lambda: {x: transport.fetch_vault_origin(x) for x in listed}
        )
        anchors = [anchor_from_origin(node.store, vault_id, origin) for vault_id, origin in origins.items()]
        if any(anchor.vault_fingerprint_hash() != listed[anchor.vault_id] for anchor in anchors):
            raise NodeError("bad_anchor", "the coordinator sent another key than the one in the list")
        return anchors

    def _exchange(self, nonce: bytes) -> Sequence[PairingMessage]:
        messages = self._node.transport.pair(self.proposal.hash(), PairingMessage(self.commitment, nonce))
        if len(messages) != len(self.proposal.people):
            raise self.stop("the coordinator has changed or withdrawn the list")
        return messages

    def _has_all(self, values: Sequence[bytes]) -> bool:
        self.missing = [entry for entry, value in zip(self.proposal.people, values, strict=True) if not value]
        return not self.missing

    def _check_unchanged(self, messages: Sequence[PairingMessage]) -> None:
        if [message.commitment for message in messages] != self._commitments:
            raise self.stop("somebody has started the pairing again")

    def _check_openings(self, nonces: Sequence[bytes]) -> None:
        """Check that this node's nonce is among the nonces, and that all were fixed before it was known."""
        people = zip(self.proposal.people, nonces, strict=True)
        opened = [self.proposal.commitment(entry.node_id, nonce) for entry, nonce in people]
        if opened != self._commitments or self.commitment not in opened:
            raise self.stop("the coordinator has shown different lists or altered a message")
