"""The searches of `bin/campaign model`, each with its bounds and its expected verdict."""

from collections.abc import Mapping
from dataclasses import dataclass

from tests.model.replay import replay
from tests.model.spin import HOLDS, Result, search

_KINDS = ("DEAL", "REFRESH", "RESHARE", "POLICY", "PROMOTE", "RECOVER", "REPLACE", "ERASE")
_OLD_RULES = ("OLD_APPROVALS", "OLD_EVICTION", "OLD_EXCHANGE", "OLD_DATES")
_NEVER = 2**30
_DEFAULTS = {
    "authority": {"STEPS": 4, "SIGNER": 1, "FORMER_HOLDERS": 12, "SECOND_VAULT": 1}
    | dict.fromkeys(("EXCUSE_NODE_BEHIND", "ALLOW_UNPROVED"), 0),
    "completion": {"STEPS": 3, "CAPACITY": 2, "PROVED": 0} | dict.fromkeys(_OLD_RULES, 0),
    "history": {"SIGNING": 1, "RECOVERY": 1, "SIGNER": 0, "REPLAY_EVERY": _NEVER}
    | dict.fromkeys(("RESTORES", "LOSSES", "WAIT_FOR_BACKUPS"), 0),
    "honest": {"STEPS": 4, "SIGNING": 1, "RECOVERY": 1, "WAITS": "EVERY_REASON"}
    | dict.fromkeys(("WAY_OUT", "HOSTILE_PARTICIPANT"), 0),
}
_RELEASED = {"RULES": "RELEASED", "EXCUSE_NODE_BEHIND": 1}
_RECOVERY_LOST = {"STEPS": 4, "RECOVERY_LOST": 1, "IGNORE_LOCKOUT": 1}
_MAIN_ONLY = {"kinds": "RESHARE POLICY", "SIGNING": 0, "RECOVERY": 0}
_PROMOTIONS = {"kinds": "PROMOTE ERASE REFRESH", "STEPS": 4, "RECOVERY": 0}
_SIGNERS = _PROMOTIONS | {"kinds": "PROMOTE ERASE REFRESH POLICY", "SIGNER": "EVERY_GROUP"}
_RESTORED = _PROMOTIONS | {"RESTORES": 1, "IGNORE_LOCKOUT": 1}
_OLD_BACKUP = _RESTORED | {"STEPS": 3, "LOSSES": "UNSAVED", "BACKUP_IS_KEPT": 1}
_LOSSES = {"STEPS": 3, "SIGNING": 0, "IGNORE_LOCKOUT": 1}
_UNINFORMED = _LOSSES | {"kinds": "POLICY RECOVER REPLACE ERASE REFRESH", "LOSSES": "UNINFORMED"}
_UNSAVED = _LOSSES | {
    "kinds": "POLICY RECOVER REPLACE ERASE REFRESH RESHARE",
    "LOSSES": "UNSAVED",
    "SIGNER": 1,
}
_JOINERS = _LOSSES | {
    "kinds": "RECOVER REPLACE RESHARE ERASE",
    "LOSSES": "UNINFORMED",
    "SIGNER": "EVERY_GROUP",
}
_RECOVERED = _JOINERS | {"kinds": "RECOVER RESHARE ERASE"}
_FORMER_MAIN = _JOINERS | {"kinds": "PROMOTE RESHARE ERASE", "SIGNING": 1, "RECOVERY": 0}
_FORMER_MAIN_UNSAVED = _FORMER_MAIN | {
    "kinds": "PROMOTE REFRESH RESHARE ERASE",
    "LOSSES": "UNSAVED",
    "WAIT_FOR_BACKUPS": 1,
}
_STALLS = ("contradiction", "change during a stall", "late completion")
_SETTLEMENTS = _RECOVERY_LOST | {"kinds": "POLICY RECOVER ERASE REFRESH", "SIGNING": 0, "SIGNER": 1}
_CONFLICTS = ("two tips", "overtaken tip", "settlement", "erasure")
_EVERYTHING = (*_CONFLICTS, "rival sets", "Recovery")


@dataclass(frozen=True)
class Case:
    """One search. `reaches` names the situations that it must come across, and `kinds` the requests."""

    name: str
    model: str
    settings: Mapping[str, object]
    expected: str = HOLDS
    reaches: tuple[str, ...] = ()
    kinds: tuple[str, ...] = _KINDS
    is_large: bool = False

    @property
    def bounds(self) -> str:
        settings = _DEFAULTS[self.model] | dict(self.settings)
        shown = [f"{name}={value}" for name, value in settings.items() if value and name != "REPLAY_EVERY"]
        return " ".join([*shown, *([f"KINDS={','.join(self.kinds)}"] if self.model == "history" else [])])

    def search(self) -> Result:
        kinds = "(" + " | ".join(f"BIT({each})" for each in self.kinds) + ")"
        settings = _DEFAULTS[self.model] | {"KINDS": kinds} | dict(self.settings)
        return search(self.model, settings, optimise=self.is_large)

    def check(self, result: Result) -> int:
        """Return how many states were replayed. Raises AssertionError unless the result is as expected."""
        assert result.verdict == self.expected, f"expected {self.expected}\n{result.counterexample}"
        assert result.reached >= set(self.reaches), f"never reached: {set(self.reaches) - result.reached}"
        replayed = replay(result.output) if "REPLAY_EVERY" in self.settings else 0
        assert replayed or "REPLAY_EVERY" not in self.settings, "the model printed nothing to replay"
        return replayed


def _authority(name: str, expected: str = HOLDS, reaches: tuple[str, ...] = (), **settings: object) -> Case:
    return Case(name, "authority", settings, expected, reaches, is_large=expected == HOLDS)


def _completion(name: str, expected: str = HOLDS, **settings: object) -> Case:
    holds = expected == HOLDS
    return Case(name, "completion", settings, expected, ("Recovery", "second set") * holds, is_large=holds)


def _history(
    name: str, expected: str = HOLDS, reaches: tuple[str, ...] = (), kinds: str = "", **settings: object
) -> Case:
    is_large = expected == HOLDS and settings["STEPS"] > 2
    return Case(name, "history", settings, expected, reaches, tuple(kinds.split()) or _KINDS, is_large)


def _honest(name: str, expected: str = HOLDS, reaches: tuple[str, ...] = (), **settings: object) -> Case:
    return Case(name, "honest", settings, expected, reaches, is_large=expected == HOLDS)


SHORT = _history("two requests", reaches=("two tips", "rival sets", "overtaken tip"), STEPS=2, REPLAY_EVERY=1)

CASES = (
    # The rules of this release.
    _authority("new vault", reaches=("refused forgery", "Recovery"), RULES="NEW"),
    _authority(
        "older vault",
        reaches=("refused forgery", "Recovery", "switch", "Recovery group's switch"),
        RULES="SEALED",
    ),
    _completion("proved vault", PROVED=1),
    _completion("older vault"),
    _history("every request", reaches=_EVERYTHING, STEPS=3, SIGNER=1, REPLAY_EVERY=23),
    _history("signer in every group", reaches=_EVERYTHING, STEPS=3, SIGNER="EVERY_GROUP"),
    _history(
        "changes of Main",
        reaches=_CONFLICTS,
        kinds="POLICY PROMOTE RECOVER ERASE",
        STEPS=4,
        SIGNER=1,
        REPLAY_EVERY=211,
    ),
    _history(
        "changes of holders",
        reaches=_EVERYTHING,
        kinds="RESHARE POLICY RECOVER ERASE",
        STEPS=4,
        SIGNING=0,
        REPLAY_EVERY=101,
    ),
    _history(
        "five requests",
        reaches=_CONFLICTS,
        kinds="PROMOTE RECOVER ERASE",
        STEPS=5,
        SIGNING=0,
        REPLAY_EVERY=701,
    ),
    _history("restored node", reaches=_EVERYTHING, STEPS=3, RESTORES=1, IGNORE_LOCKOUT=1),
    _history(
        "Recovery group is lost", reaches=_CONFLICTS, kinds="PROMOTE ERASE", **_RECOVERY_LOST, REPLAY_EVERY=37
    ),
    _history("lost entries", reaches=("rival sets", "settlement"), **_MAIN_ONLY, STEPS=5, REPLAY_EVERY=211),
    _history("Erase with a signer in every group", reaches=_CONFLICTS, **_SIGNERS),
    _history("Erase with a kept backup", reaches=_CONFLICTS, **_RESTORED, BACKUP_IS_KEPT=1),
    _history(
        "Erase with signers and a kept backup",
        reaches=_CONFLICTS,
        **_RESTORED | {"kinds": "PROMOTE ERASE"},
        BACKUP_IS_KEPT=1,
        SIGNER="EVERY_GROUP",
    ),
    _history("Erase with an old backup", reaches=_CONFLICTS, **_OLD_BACKUP, WAIT_FOR_BACKUPS=1),
    _history("Erase after a settlement", reaches=_CONFLICTS, **_SETTLEMENTS),
    _history("receivers give up", reaches=("Recovery", "erasure"), **_UNINFORMED),
    _history("receivers give up, with signers", reaches=("Recovery", "erasure"), **_JOINERS | {"STEPS": 2}),
    _history("unsaved shares are lost", reaches=("Recovery", "erasure"), **_UNSAVED, WAIT_FOR_BACKUPS=1),
    _history("former Main, Recovery", reaches=_EVERYTHING, **_RECOVERED),
    _history("former Main, joining holder", reaches=_CONFLICTS, **_FORMER_MAIN),
    _history("former Main, unsaved shares", reaches=_CONFLICTS, **_FORMER_MAIN_UNSAVED),
    # A search with the way out includes every run in which nobody uses it.
    _honest("stalled ceremonies", reaches=(*_STALLS, "way out"), WAY_OUT=1),
    # The documented limits.
    _honest(
        "limit: hostile participant after a way out", "no_conflict", STEPS=2, WAY_OUT=1, HOSTILE_PARTICIPANT=1
    ),
    _history("limit: no wait for backups", "no_loss", **_UNSAVED),
    _authority("limit: attacker has t shares", "authority", RULES="NEW", WITHOUT_ASSUMPTION=1),
    _history("limit: restored node locks out", "no_lockout", STEPS=3, RESTORES=1),
    _history("limit: restored node erases", "no_loss", **_RESTORED),
    # Demanding a Refresh instead of a unanimous Erase helps only if the backup is newer than that Refresh.
    _history("Refresh first, new backup", reaches=_CONFLICTS, **_RESTORED, WITHOUT_UNANIMITY=1),
    _history("Refresh first, old backup", "no_loss", **_OLD_BACKUP, WITHOUT_UNANIMITY=1),
    _authority("switch without share proofs", "authority", RULES="SEALED", WITHOUT_PROOFS=1),
    # The rules of 0.7.0.
    _authority("0.7.0: unproved first key is allowed", "authority", RULES="NEW", ALLOW_UNPROVED=1),
    _authority("0.7.0: older vault, node is behind", "authority", RULES="LEGACY"),
    # The rules of 0.5.0.
    _authority(
        "0.5.0: new vault is kept unproved", "authority", RULES="NEW", ALLOW_UNPROVED=1, WITHOUT_PINNED_KIND=1
    ),
    _authority("0.5.0: node has no entry yet", "authority", RULES="NEW", WITHOUT_PINNED_KIND=1),
    _history("0.5.0: receivers give up", "no_loss", **_UNINFORMED, OLD_ERASURE=1),
    _history("0.5.0: Erase with a signer in every group", "no_loss", **_SIGNERS, OLD_ERASURE=1),
    _history("0.5.0: Erase after a settlement", "no_loss", **_SETTLEMENTS, OLD_ERASURE=1),
    _honest("0.5.0: stalled ceremonies", "no_conflict", WAITS="SAME_GROUP|ERASES_DEALERS"),
    # The rules of 0.4.0. Its takeovers also work on a node that is up to date.
    _authority("0.4.0: former holder and signer", "authority", **_RELEASED, FORMER_HOLDERS=1, SECOND_VAULT=0),
    _authority(
        "0.4.0: two former holders", "authority", **_RELEASED, FORMER_HOLDERS=2, SECOND_VAULT=0, SIGNER=0
    ),
    _authority("0.4.0: second vault", "authority", **_RELEASED, FORMER_HOLDERS=0),
    _completion("0.4.0: own approval is not stored", "recovery", OLD_APPROVALS=1),
    _completion("0.4.0: proved rows are evicted", "recovery", OLD_EVICTION=1),
    _completion("0.4.0: certificate is not adopted", "recovery", OLD_EXCHANGE=1),
    _completion("0.4.0: backdated Recovery", "no_loss", OLD_DATES=1),
    # This release without one of its rules.
    _authority("without share proofs", "authority", RULES="NEW", WITHOUT_PROOFS=1),
    *(
        _honest(f"without the wait {each}", "no_conflict", STEPS=2, WAITS=f"EVERY_REASON-{each}")
        for each in ("BOTH_GOVERN", "SAME_GROUP", "REPLACES_VOTERS", "ERASES_DEALERS")
    ),
    _history("without a former Main's wait for holders", "no_loss", **_RECOVERED, WITHOUT_OTHER_SUCCESSORS=1),
    _history(
        "without a former Main's wait for backups",
        "no_loss",
        **_FORMER_MAIN_UNSAVED,
        WITHOUT_OTHER_SUCCESSORS=1,
    ),
    _history("without the latest settlement", "no_loss", **_SIGNERS, WITHOUT_LATEST_SETTLEMENT=1),
    _history(
        "without the receivers' statements", "no_loss", **_JOINERS | {"STEPS": 2}, WITHOUT_UNCONFIRMED=1
    ),
    _history("without overtaken entries", "authority", STEPS=2, WITHOUT_C3=1),
    _history(
        "without the stop in a conflict", "no_loss", kinds="PROMOTE ERASE", STEPS=4, WITHOUT_CONFLICT_STOP=1
    ),
    _history(
        "without the entry of an erased set",
        "no_loss",
        STEPS=3,
        SIGNING=0,
        SIGNER="EVERY_GROUP",
        WITHOUT_ERASED_ENTRY=1,
    ),
    _history(
        "without overtaken promotions",
        "no_loss",
        kinds="PROMOTE ERASE",
        **_RECOVERY_LOST,
        SIGNER="EVERY_GROUP",
        WITHOUT_ERASED_PROMOTION=1,
    ),
    _history("without complete lines", "continuity", **_MAIN_ONLY, STEPS=3, WITHOUT_COMPLETE_LINES=1),
    # The guards only prevent erasures, so this search also covers the same bounds with them.
    _history(
        "without the guards", kinds="PROMOTE ERASE", STEPS=5, RECOVERY=0, WITHOUT_GUARDS=1, REPLAY_EVERY=47
    ),
)
