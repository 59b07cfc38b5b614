"""Rules of the vault's history. With any one of them taken out, its theme must find the fault."""

from signers.checks import intent_checks
from signers.checks.history.switch import SwitchChecks
from signers.checks.share_sets import retired_shares
from signers.checks.share_sets.erasure_rules import Successor
from signers.workflow.ceremonies import ceremony_runner
from tests.signers.hostile.search import Fix
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.history import proofs


def _returns(value):
    return lambda *arguments: value


def _list_presented(own, presented):
    return tuple(presented)


_UNPROVED_BACKUPS = "signers.workflow.shares.successor_statements.is_statement_proved", _returns(True)

FIXES = {
    "seal": Fix([(intent_checks, "check_is_proved", _returns(None))], "unsealed", "the switch"),
    "vote proofs": Fix([(proofs, "is_vote_proved", _returns(True))], "forgery", "former holders"),
    # Either check alone stops this attacker, who lacks the key. tests/wire/history/ tests each of them.
    "dealer and receiver proofs": Fix(
        [(proofs, name, _returns(0)) for name in ("find_unproved_dealer", "find_unproved_receiver")],
        "forgery",
        "former holders",
    ),
    "known sets": Fix(
        [(SwitchChecks, "keeps_known_set", _returns(False))], "invented_holders", "invented holders"
    ),
    "t proofs of a named set": Fix(
        [("signers.checks.history.main_set.MainSet.accepts", lambda self, proved: self.is_current)],
        "forged_approvals",
        "invented holders",
    ),
    "pause": Fix([(retired_shares, "is_paused", _returns(False))], "erased", "old shares"),
    "saved shares": Fix([(Successor, "is_saved", True)], "erased", "old shares"),
    "signed backups": Fix(
        [(SignedSetStatement, "verify", _returns(True)), _UNPROVED_BACKUPS], "erased", "old shares"
    ),
    "proved backups": Fix([_UNPROVED_BACKUPS], "erased", "backups of former holders"),
    "own approval": Fix(
        [(ceremony_runner, "list_approvals", _list_presented)], "cannot_continue", "withheld approvals"
    ),
}
