"""An in-memory coordinator for pairing, which can show each node its own list and play the other nodes."""

from dataclasses import dataclass, field, replace

from signers.coordinator.responses import VaultOrigin
from signers.store.identity import NodeIdentity
from wire.holders.pairing import PairingEntry, PairingMessage, PairingProposal

EARLY_NONCE = b"e" * 32


def entry_of(name, card):
    return PairingEntry(name, card.signing_key, card.encryption_key, card.kind, True)


def stranger(name, kind="api"):
    """Return the entry of a node that belongs to the coordinator."""
    return entry_of(name, NodeIdentity.generate().card(kind))


def with_entries(proposal, *entries):
    return replace(proposal, entries=entries)


def forged_message(proposal, entry, nonce):
    return PairingMessage(proposal.commitment(entry.node_id, nonce), nonce)


def origin_of(request):
    """Return what an honest coordinator says about the vault that this KeyGen created."""
    return VaultOrigin(request.intent.encode().decode(), request.ceremony.certificate)


@dataclass
class PairingRelay:
    """`shown` has each node's list. Nodes that see another list, or none, are played by the relay.

    `tamper` may change the messages that a node receives, given the node's id and the message that it sent.
    """

    shown: dict[str, PairingProposal] = field(default_factory=dict)
    origin: VaultOrigin | None = None
    sent: dict[str, PairingMessage] = field(default_factory=dict)
    tamper: object = None

    def exchange(self, node_id, message):
        proposal, self.sent[node_id] = self.shown[node_id], message
        messages = [
            self.sent.get(entry.node_id, PairingMessage())
            if self.shown.get(entry.node_id) == proposal
            else forged_message(proposal, entry, EARLY_NONCE)
            for entry in proposal.people
        ]
        if self.tamper:
            self.tamper(node_id, message, messages)
        return messages
