"""Rules of the vault's history. With any one of them taken out, its theme must find the fault."""

from signers.checks import intent_checks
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


FIXES = {
    "seal": Fix([(intent_checks, "check_is_proved", _returns(None))], "unsealed", "the switch"),
    "vote proofs": Fix([(proofs, "is_vote_proved", _returns(True))], "forgery", "former holders"),
    # Either check alone stops this attacker, who lacks the key. tests/wire/history/ tests each of them.
    "dealer and receiver proofs": Fix(
        [(proofs, name, _returns(0)) for name in ("find_unproved_dealer", "find_unproved_receiver")],
        "forgery",
        "former holders",
    ),
    "pause": Fix([(retired_shares, "is_paused", _returns(False))], "erased", "old shares"),
    "saved shares": Fix([(Successor, "is_saved", True)], "erased", "old shares"),
    "signed backups": Fix([(SignedSetStatement, "verify", _returns(True))], "erased", "old shares"),
    "own approval": Fix(
        [(ceremony_runner, "list_approvals", _list_presented)], "cannot_continue", "withheld approvals"
    ),
}
