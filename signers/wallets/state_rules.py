"""The rules that say who may do what with a wallet that has a state, and what the next state is."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from chains.wallet_chains import TAPROOT, get_wallet_chain
from mpc import share_proof
from signers.errors import RefusalError
from signers.rooms.party import RoomParty
from signers.wallets.stored_wallet import StoredKey, StoredWallet, root_key_of
from wire.wallets.wallet_report import Listing
from wire.wallets.wallet_state import (
    BACKUP,
    DEVICE,
    MAX_DEVICES,
    DeviceOrder,
    LiveSet,
    Opening,
    Operation,
    WalletState,
    share_set_id,
)


def not_live() -> RefusalError:
    return RefusalError("set_not_live", "this share set was revoked or replaced, or cannot do this operation")


def is_same_chain(first: Opening, second: WalletState | Listing) -> bool:
    types = {each.address_type or TAPROOT for each in (first, second)}
    return first.chain == second.chain and (first.chain != "BTC" or len(types) == 1)


def require_proof(key: StoredKey, digest: bytes, proof: bytes) -> None:
    """Raise `RefusalError` unless the other holder of the key's 2-of-2 set has proved `digest`."""
    is_first = key.statement.context.participants[0].node_id == RoomParty(key.party).name
    if not share_proof.is_valid(key.statement, 2 if is_first else 1, digest, proof):
        raise RefusalError("bad_proof", "the proof of the user's key share is not valid")


def acting_key(wallet: StoredWallet, opening: Opening, order: DeviceOrder) -> StoredKey:
    """Return the signer's key of the order's set, if that set may do the operation. Raises `RefusalError`."""
    keys = wallet.pruned().keys_of(order.share_set)
    if opening.operation is not Operation.UPGRADE:
        live = wallet.live_sets.get(order.share_set)
        kind = BACKUP if opening.operation is Operation.RESTORE else DEVICE
        if not keys or not live or live.kind != kind or opening.share_set_id not in ("", live.id):
            raise not_live()
        return keys[0]
    if wallet.state:
        raise RefusalError("state_changed", "the wallet has already moved to the new rules")
    if not keys or opening.share_set_id:
        raise not_live()
    context, curve = keys[0].statement.context, get_wallet_chain(opening.chain, opening.address_type).curve
    is_imported = wallet.listing and wallet.listing.imported
    if (len(keys), context.threshold, context.receivers, context.curves) != (
        1,
        2,
        2,
        (curve,),
    ) or is_imported:
        raise RefusalError(
            "upgrade_refused",
            "only a generated 2-of-2 wallet on this chain's curve can move to the new rules",
        )
    return keys[0]


def needs_backup_proof(wallet: StoredWallet, operation: Operation, order: DeviceOrder) -> bool:
    """Return whether the order of a live device also needs the backup's share."""
    is_guarded = wallet.state is not None and wallet.state.guarded
    if operation is Operation.REVOKE:
        devices = {each.device_id for each in wallet.live_sets.values() if each.kind == DEVICE}
        if order.target == wallet.live_sets[order.share_set].device_id:
            return len(devices) == 1
        return is_guarded and order.target in devices
    return operation is Operation.GUARD or (is_guarded and operation in (Operation.BACKUP, Operation.EXPORT))


def require_first_wallet(owned: Iterable[StoredWallet], opening: Opening, order: DeviceOrder) -> None:
    """Raise `RefusalError` if one of the user's wallets is, or may be, for the opening's chain."""
    curve = get_wallet_chain(opening.chain, opening.address_type).curve
    for wallet in owned:
        described = wallet.state or wallet.listing
        is_active = any(curve in key.statement.context.curves for key in wallet.keys_of(wallet.share_set))
        has_chain = bool(wallet.share_set) and described is not None and is_same_chain(opening, described)
        if has_chain or (is_active and wallet.wallet_id not in order.known):
            raise RefusalError("wallet_exists", f"this user already has the wallet {wallet.wallet_id}")


def state_after_dealing(
    wallet: StoredWallet,
    opening: Opening,
    order: DeviceOrder,
    dealt: Sequence[StoredKey],
    files: tuple[str, ...],
) -> WalletState:
    """Return the state with the sets that were `dealt`, and without those that they replace."""
    state = wallet.state or WalletState(
        environment_id=opening.environment_id,
        wallet_id=opening.wallet_id,
        issuer=order.issuer,
        subject=order.subject,
        chain=opening.chain,
        address_type=opening.address_type,
        root_key=root_key_of(dealt[0].statement),
        counter=0,
        guarded=order.guarded,
        exported=any(key.exported for key in wallet.keys),
        backup_files=(),
        sets=(),
    )
    sets = {each.hash: each for each in state.sets}
    for kind, key in zip(opening.operation.deals, dealt, strict=True):
        set_id = share_set_id(RoomParty(key.party).name)
        if kind == BACKUP:
            sets = {each.hash: each for each in sets.values() if each.kind != BACKUP}
            sets[key.hash] = LiveSet(set_id, key.hash, BACKUP, "", "", key.created_at)
        elif opening.operation is Operation.REFRESH:
            # The device keeps its ID, so that it cannot escape a revocation.
            sets[key.hash] = replace(sets.pop(order.share_set), id=set_id, hash=key.hash)
        else:
            if len(state.devices) == MAX_DEVICES:
                # A refusal would let cleared browsers lock the user out.
                del sets[min(state.devices, key=lambda device: device.created_at).hash]
            sets[key.hash] = LiveSet(set_id, key.hash, DEVICE, set_id, order.label, key.created_at)
    return replace(state, sets=tuple(sets.values()), backup_files=files or state.backup_files)
