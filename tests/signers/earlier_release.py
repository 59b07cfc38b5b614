"""The builder of unproved vaults: nodes that take part in requests without `history`, as 0.7.0 did."""

from unittest.mock import patch

from signers.checks import intent_checks


def unsealed_nodes():
    return patch.object(intent_checks, "check_is_proved", lambda intent: None)
