"""The check by which a laptop's node notices that its folder was copied to another machine (R30).

Migration tools and system backups copy the folder with its key. The copy may be old, or the original may
still run. This guards against such accidents, and not against a thief, who can edit the setting.
"""

from hashlib import sha256

from signers.checks.share_sets import retired_shares
from signers.errors import NodeError
from signers.platforms import desktop
from signers.store.store import RECORDS_LOST_AT, RESTORED_UNTIL, NodeStore, clock
from signers.store.tables import NEVER
from signers.store.tables.notice_queue import EVENT, HolderNotice
from signers.workflow.ceremonies.ceremony_runner import CeremonyRunner

# The setting is empty on a node that is not bound, such as a server's.
_SETTING, _ANY_MACHINE = "machine", "any"
_MOVED = (
    "Your node has started on another computer, and now counts as restored from a backup. Never start it on"
    " the old computer again, and ask your administrator to rotate the key shares. It approves nothing by"
    " itself until you resume its rules under Repairs."
)


def bind_to_next_machine(store: NodeStore) -> None:
    """Bind a new node to the machine on which it next runs."""
    if not store.setting(_SETTING):
        store.set_setting(_SETTING, _ANY_MACHINE)


def allow_move(store: NodeStore) -> bool:
    """Let a stopped node leave its own machine, and return whether it may. Raises NodeError."""
    if (bound := store.setting(_SETTING)) and bound == _identify() and store.database.lock():
        store.set_setting(_SETTING, _ANY_MACHINE)
    return store.setting(_SETTING) == _ANY_MACHINE


def check_machine(store: NodeStore, runner: CeremonyRunner) -> None:
    """Treat a bound node on another machine as restored. Raises NodeError `machine_unknown`."""
    if not (bound := store.setting(_SETTING)) or bound == (current := _identify()):
        return
    with store.database.transaction():
        store.set_setting(_SETTING, current)
        if bound == _ANY_MACHINE:
            return
        store.set_setting(RESTORED_UNTIL, str(NEVER))
        store.set_setting(RECORDS_LOST_AT, str(clock()))
        # The original may since have banned a peer, withdrawn an approval or continued a session.
        store.shares.delete_pairs()
        retired_shares.record_restore(store)
        store.requests.return_all_to_holder()
        runner.leave_all("restored", "the node has started on another machine")
        store.log("restored", _MOVED)
        store.notices.add(HolderNotice(f"{EVENT} moved {store.now()}", _MOVED, store.now()))


def _identify() -> str:
    try:
        return sha256(b"quorate/machine/v1" + desktop.read_machine_id().encode()).hexdigest()
    except OSError as error:
        raise NodeError("machine_unknown", f"cannot identify this computer: {error.strerror}") from None
