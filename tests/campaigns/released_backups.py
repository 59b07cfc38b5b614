"""A Recovery from backups that a release wrote, after the whole Main group is lost."""

from pathlib import Path

from tests.campaigns.releases import MixedInstallation, production_installation
from tests.installation import TODAY, Program

MAIN, RECOVERY = ("alice", "bob"), ("carol", "dave")


def recover_from_backups(before: Program, folder: Path, *, is_switched: bool) -> None:
    """Make a vault with the release, upgrade it, and recover it from the Recovery group's backups.

    The Recovery group is offline from its backups on, so it misses the Main group's switch, or must switch.
    """
    with production_installation(folder) as at:
        vault_id, main_id, recovery_id = _make_backed_up_vault(before, at)
        root_keys = at.root_keys(vault_id)
        at.start_coordinator(TODAY)
        at.python("manage.py", "upgrade", "finish")
        at.start_nodes(TODAY, *MAIN)
        at.wait_for_versions(*MAIN)
        if is_switched:
            if not before.proves_histories:
                at.succeed(vault_id, "PolicyChange", by=MAIN, prove_history=True)
            at.succeed(vault_id, "Refresh", target_group_id=main_id)
            at.succeed(vault_id, "PolicyChange", by=MAIN, policy={"erase_grace": 0})
        at.lose_nodes(*MAIN, *RECOVERY)
        for name in RECOVERY:
            at.signer(TODAY, name, "restore", *_backup_arguments(at, name))
            at.write_policy(name, "PolicyChange", "Recovery")
            at.signer(TODAY, name, "backup", "resume-rules", "--yes")
        at.start_nodes(TODAY, *RECOVERY)
        at.wait_for_versions(*RECOVERY)
        if not is_switched:
            at.succeed(vault_id, "PolicyChange", by=RECOVERY, prove_history=True, source_group_id=recovery_id)
        target_id = at.group(vault_id, "MainGroup", RECOVERY, 2)
        at.succeed(vault_id, "Recovery", by=RECOVERY, source_group_id=recovery_id, target_group_id=target_id)
        at.succeed(vault_id, "PolicyChange", by=RECOVERY, policy={"erase_grace": 1})
        at.sign(vault_id)
        assert at.root_keys(vault_id) == root_keys
        assert "history: proved" in at.signer(TODAY, RECOVERY[0], "changes", "list")


def _make_backed_up_vault(before: Program, at: MixedInstallation) -> tuple[str, str, str]:
    """Return the ids of a new vault and of its two groups, whose nodes have all stopped."""
    at.make_coordinator(before)
    at.start_coordinator(before)
    at.make_nodes(before, (*MAIN, *RECOVERY))
    at.start_nodes(before, *MAIN, *RECOVERY)
    vault_id, main_id = at.key_gen("Treasury", MAIN, 2)
    anchor = at.folder / "anchor.json"
    at.wait_for(lambda: vault_id in at.signer(before, MAIN[0], "anchor", "list"), "the anchor")
    anchor.write_text(at.signer(before, MAIN[0], "anchor", "export", vault_id))
    for name in RECOVERY:
        at.signer(before, name, "anchor", "pin", str(anchor), "--checked-how", "made on this machine")
    recovery_id = at.group(vault_id, "RecoveryGroup", RECOVERY, 2)
    at.succeed(vault_id, "KeyGenFromKeyGroup", source_group_id=main_id, target_group_id=recovery_id)
    password = at.folder / "backup.password"
    password.write_text("a long password for the backups")
    password.chmod(0o600)
    for name in RECOVERY:
        at.wait_for(lambda name=name: recovery_id in at.signer(before, name, "keys"), "the share")
        at.signer(before, name, "backup", "make", *_backup_arguments(at, name))
    at.stop_nodes(*MAIN, *RECOVERY)
    return vault_id, main_id, recovery_id


def _backup_arguments(at: MixedInstallation, name: str) -> tuple[str, ...]:
    return str(at.folder / f"{name}.quorate"), "--backup-password-file", str(at.folder / "backup.password")
