"""Rules of the vault's history. With any one of them taken out, the search must find the fault by itself."""

from signers.checks.share_sets import retired_shares, source_and_target
from signers.checks.unproved.vouching import Vouching
from signers.workflow.ceremonies import ceremony_runner
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.history import proofs


def _returns(value):
    return lambda *arguments: value


def _list_presented(own, presented):
    return tuple(presented)


# For each rule: the attributes that take it out, and the kind of violation that has to follow.
FIXES = {
    "vouching": ([(Vouching, "_are_links_vouched", _returns(True))], "forgery"),
    "vote proofs": ([(proofs, "is_vote_proved", _returns(True))], "forgery"),
    # Either check alone stops this attacker, who lacks the key. tests/wire/history/ tests each of them.
    "dealer and receiver proofs": (
        [(proofs, name, _returns(0)) for name in ("find_unproved_dealer", "find_unproved_receiver")],
        "forgery",
    ),
    "backdated changes": ([(source_and_target, "is_later", _returns(True))], "not_followed"),
    "pause": ([(retired_shares, "is_paused", _returns(False))], "erased"),
    "signed backups": ([(SignedSetStatement, "verify", _returns(True))], "erased"),
    "own approval": ([(ceremony_runner, "list_approvals", _list_presented)], "cannot_continue"),
}
