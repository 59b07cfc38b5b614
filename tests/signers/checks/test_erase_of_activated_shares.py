"""An Erase must spare the share of a Recovery whose last round the coordinator withholds (R16)."""

from contextlib import closing, nullcontext

import pytest

from signers.checks.share_sets.certificate_chain import CertificateVerifier
from signers.checks.share_sets.erase_checks import check_erases_own_line
from signers.errors import RefusalError
from signers.store.tables.share_set_rules import ACTIVATED, PREPARED
from tests.signers.history_node import HistoryNode
from tests.wire.history.entry_builders import erase, first_key, new_group, recover, reshare
from wire.intents.intent import HistoryLink

pytestmark = pytest.mark.security

ROOT = first_key(history=HistoryLink())
SIGNING, SPARE = new_group(ROOT, ROOT, "signing", "de"), new_group(ROOT, ROOT, "spare", "fg", "recovery")
RECOVERY, REFRESH = recover(ROOT, SPARE, ROOT, "acx"), reshare(ROOT, ROOT)


@pytest.mark.parametrize(
    ("final", "pending", "state", "is_refused"),
    [
        pytest.param(ROOT, RECOVERY, ACTIVATED, True, id="activated Recovery in place"),
        pytest.param(ROOT, RECOVERY, PREPARED, False, id="Recovery that cannot have succeeded"),
        pytest.param(ROOT, REFRESH, ACTIVATED, False, id="undecided Refresh"),
        pytest.param(REFRESH, RECOVERY, ACTIVATED, False, id="Recovery that another set has superseded"),
    ],
)
def test_a_staying_holder_keeps_a_share_that_may_be_the_main_groups(
    tmp_path, final, pending, state, is_refused
):
    node = HistoryNode(tmp_path, "a", ROOT)
    node.hold(pending, state=state)
    node.hold(final)
    verifier = CertificateVerifier(node.anchors, node.data_key, node.anchor, [])
    expected = pytest.raises(RefusalError, match="still waiting") if is_refused else nullcontext()
    with closing(node.store), expected:
        check_erases_own_line(node.store, erase(ROOT, SIGNING, final).intent, verifier)


def test_a_holder_that_missed_a_refresh_accepts_the_erase_of_the_later_set(tmp_path):
    node, later = HistoryNode(tmp_path, "d", ROOT), reshare(ROOT, SIGNING)
    node.hold(SIGNING)
    node.know(later)
    verifier = CertificateVerifier(node.anchors, node.data_key, node.anchor, [])
    with closing(node.store):
        check_erases_own_line(node.store, erase(ROOT, ROOT, later).intent, verifier)
