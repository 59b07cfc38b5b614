"""Helpers for backup tests: files with given contents, and wallet signers with many synthetic wallets."""

import shutil
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

from mpc.certificate import Certificate, CurveResult, Statement, activated_message, prepared_message
from mpc.curves import SECP256K1
from mpc.keyshare import KeyShare
from signers.backups import backup_restore, file_format
from signers.backups.contents import BackupContents
from signers.backups.saved_copy import SavedCopy
from signers.checks.payments import lost_totals
from signers.rooms.key_store import RoomKey, RoomKeyStore
from signers.rooms.party import RoomParty
from signers.store.engine.encryption import UnlockSecret, parse_password, read_key_file
from signers.workflow import stated_payments
from signers.workflow.node import SignerNode, open_store
from tests.mpc.ceremony import make_context, signer
from tests.signers.cli.running import run_ok
from tests.signers.world import CHEAP as CHEAP_KEY
from tests.signers.world import SECRET, World
from verifier import quorate_recover

_CONTEXT = replace(make_context(2, 2, curves=("secp256k1",)), domain="wallet")
_SIGNERS = signer(1), signer(2)
PASSWORD = parse_password("a password for backups")


def encode_backup(label, contents, secret):
    """Return a backup file of one part."""
    return b"".join(file_format.encode(label.node_id, label.made_at, [(label.sets, contents)], secret, 10))


def decrypt_backup(path, secret):
    """Return the contents of a backup of one part, as the node reads them."""
    backup = file_format.read(path)
    [(_, contents)] = backup.decrypt(backup.unlock(secret))
    return contents


def decrypt_offline(path, password):
    """Return the parsed contents of a backup of one part, as the recovery program reads them."""
    backup = quorate_recover.BackupFile(path, path.name)
    backup.unlock(password)
    [part] = backup.parts()
    return backup.contents(part)


def wallet_secret(number):
    """Return the private key of a synthetic wallet."""
    return sha256(b"wallet %d" % number).digest()


def synthetic_share(number, index):
    """Return share `index` of a 2-of-2 wallet, with a valid certificate."""
    secret, slope = wallet_secret(number), sha256(b"slope %d" % number).digest()
    first = SECP256K1.scalar_add(secret, slope)
    shares = first, SECP256K1.scalar_add(first, slope)
    root, *public = (SECP256K1.base_multiply(each).encoded for each in (secret, *shares))
    statement = Statement(_CONTEXT, slope, (CurveResult("secp256k1", root, tuple(public), slope),), bytes(32))
    prepared = tuple(sign(prepared_message(statement)) for sign in _SIGNERS)
    message = activated_message(statement, prepared)
    certificate = Certificate(statement, prepared, tuple(sign(message) for sign in _SIGNERS))
    return KeyShare(index, statement, (shares[index - 1],)), certificate


def unlock_node(folder):
    return SignerNode.unlock(open_store(folder), read_key_file(folder.with_suffix(".key")), folder)


def wallet_keys(node):
    return RoomKeyStore(node.store.database, node.data_key, domain="wallet", holder=node.identity.node_id)


def add_wallets(folder, numbers, index=1):
    """Give the node in `folder` share `index` of the wallets `numbers`. A missing node is created."""
    if not folder.exists():
        run_ok(folder, "init")
    node, party = unlock_node(folder), RoomParty.generate()
    keys = wallet_keys(node)
    with node.store.database.transaction():
        for number in numbers:
            share, certificate = synthetic_share(number, index)
            key = RoomKey(f"{index}{number:031x}", "wallet", "main", f"wallet-{number}", party.name)
            keys.restore(key, party, share, certificate)
            node.store.database.execute(
                "INSERT INTO wallets VALUES (?, 'environment', ?, ?) ON CONFLICT DO NOTHING",
                (key.owner, f"user-{number}", certificate.hash().hex()),
            )
    node.store.close()


def hash_wallets(folder):
    """Return the number of a node's wallet shares, and a hash of their secrets and of the wallets' owners."""
    node, digest, count = unlock_node(folder), sha256(), 0
    keys = wallet_keys(node)
    for key in keys.usable():
        row = node.store.database.rows("SELECT * FROM wallets WHERE wallet_id = ?", (key.owner,))
        secrets = keys.open(key, "share", key.share), keys.open(key, "party", key.party)
        digest.update(repr((key.key_id, key.certificate, secrets, row)).encode())
        count += 1
    node.store.close()
    return count, digest.hexdigest()


def back_up(world: World, name: str = "a") -> Path:
    path = world.folder / f"{name}.quorate"
    backup_restore.create_backup(world.nodes[name], path, PASSWORD)
    return path


def confirm_copy(node: SignerNode, path: Path) -> None:
    """Do what `backup drill` and `backup confirm` do."""
    backup_restore.run_restore_test(node, file_format.read(path), PASSWORD)
    SavedCopy(node.store).confirm("in the safe")


def backup_contents(path: Path, secret: UnlockSecret = PASSWORD) -> BackupContents:
    return BackupContents.parse(decrypt_backup(path, secret), path.name)


def restore_from(world: World, name: str, path: Path) -> SignerNode:
    """Delete the node's folder, and restore the node from the backup alone."""
    world.store(name).close()
    shutil.rmtree(world.state(name))
    store = open_store(world.state(name))
    backup_restore.restore_node(
        backup_restore.verify_backup(file_format.read(path), PASSWORD),
        store,
        SECRET,
        world.state(name),
        CHEAP_KEY,
    )
    store.close()
    return world.reopen(name)


def resume(node: SignerNode) -> None:
    """Resume a restored node's rules, and state that its backup lacks no payment."""
    node.resume_rules()
    # A test may have moved only the store's clock, to a time at which the totals are known again.
    if lost_totals.find_unknown_until(node.store, "", node.store.now()):
        stated_payments.state(node.store, stated_payments.list_unknown(node.store, node.policy()), {}, {})
