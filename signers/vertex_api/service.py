"""The state that all handlers of the API share: the node's local keys, users, policies and relay clients."""

from collections.abc import Callable
from typing import Any

from signers.rooms.ceremonies import RoomCeremonies
from signers.rooms.join_room import RoomJoinParams
from signers.rooms.key_store import RoomKey
from signers.rooms.keygen_reshare import DealingCheckpoint
from signers.rooms.relay_client import HttpRelay
from signers.store.engine.database import NodeDatabase, PerThreadDatabase
from signers.store.engine.encryption import UnlockSecret
from signers.store.identity import NodeIdentity
from signers.store.store import NodeStore
from signers.vertex_api.access_copy import AccessCopy
from signers.vertex_api.errors import bad_params
from signers.vertex_api.key_copies import CopiedKeyStore
from signers.vertex_api.policies import VertexPolicyStore
from signers.vertex_api.rule_server_client import RuleServerClient
from signers.vertex_api.rules import KeyUse
from signers.vertex_api.settings import VertexSettings, open_second_store
from signers.vertex_api.users import VertexCaller, VertexUserStore


class VertexService:
    """The thread-safe state of a node's API. Each thread opens its own database connection with `connect`.

    The constructor raises NodeError if the secret does not unlock the node's data key.
    """

    def __init__(
        self, connect: Callable[[], NodeDatabase], secret: UnlockSecret, settings: VertexSettings
    ) -> None:
        self.settings = settings
        self.database = PerThreadDatabase(connect)
        self.store = NodeStore(self.database)
        self.data_key = self.store.keyring().unlock(secret)
        self.node_id = self.store.card().node_id
        self.identity = NodeIdentity.open(self.data_key, *self.store.sealed_identity())
        self.second = open_second_store(self.identity, self.database.folder, settings)
        self.access = AccessCopy(self.store, self.data_key, self.second)
        self.keys = CopiedKeyStore(self.store, self.data_key, self.access, self._inherit_policy)
        self.ceremonies = RoomCeremonies(self.keys, self.store.now, allow_single=settings.single_holder)
        self.users = VertexUserStore(self.database, self.data_key)
        self.rule_client = RuleServerClient(self.store, self.data_key, self.node_id)
        self.policies = VertexPolicyStore(self.database, self.rule_client)
        self._relays: dict[str, HttpRelay] = {}

    def authorize(self, caller: VertexCaller, action: str, key: RoomKey, **details: Any) -> None:
        """Raise VertexError policy_validation_failed unless the API key and the policy allow the action.

        `details` are the optional fields of KeyUse.
        """
        caller.require_right(action)
        use = KeyUse(action, key.role, key.party_id, self.store.now(), **details)
        self.policies.enforce(key.owner, use)

    def _inherit_policy(self, key: RoomKey) -> None:
        """Give a new party's or a restored share the policies of this node's other shares of the same key."""
        if key.source:
            return  # A successor has the party of its source, and so its policy.
        if key.session:
            source = DealingCheckpoint.parse(self.keys.open(key, "session", key.session)).source
        else:
            source = self.keys.load_unchecked_share(key).statement
        if source is None:
            return
        # The policy of a party outlasts its deleted shares.
        owners = {member.node_id: "" for member in source.context.participants}
        same_key = self.keys.with_root_key(source.curves[0].root_key)
        relatives = [*same_key, *self.keys.of_parties(list(owners))]
        owners |= {each.party_id: each.owner for each in relatives if each.key_id != key.key_id}
        with self.access.changing():
            self.policies.inherit(key, owners)

    def allowed_relay(self, address: str | None) -> HttpRelay:
        """Return the relay at an address, or the node's default relay for None.

        Raises VertexError bad_request_params if api.toml does not list the address.
        """
        url = self.settings.relay if address is None else self.settings.resolve_relay(address)
        if url is None:
            raise bad_params("relay_address", "is not one of the relays allowed in this node's api.toml")
        return self.relay_client(url)

    def relay_client(self, url: str) -> HttpRelay:
        """Return the cached client of a relay. Only the default relay receives the relay token."""
        token = self.settings.relay_token if url == self.settings.relay else ""
        return self._relays.setdefault(url, HttpRelay(url, token))

    def room(self, relay_address: str | None, room_id: str) -> RoomJoinParams:
        """Return the room on an allowed relay in which a ceremony runs, with the ceremony's timeout."""
        return RoomJoinParams(self.allowed_relay(relay_address), room_id, self.settings.patience)

    def log_event(self, code: str, message: str) -> None:
        """Write an event to the node's log, where the operator can look it up."""
        self.store.log(f"api_{code}", message)
