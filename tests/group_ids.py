"""Group ids that nodes accept for any role and holders, as if the attacker had found collisions.

The rules of a vault's history must also hold when two groups have one id, which older releases allowed.
"""

import re

from wire.holders.manifest import Manifest, has_derived_id, is_bound_group_id

# The last digits name `tests.signers.builders.VAULT`.
_ENDING = "-0000-4000-8000-6d3f0c4e9f43"
# Nodes accept these ids in any vault, so that a test can name a group by its purpose.
_READABLE = re.compile(r"(main|signing|recovery|spare|new|new-main)(-\d+)?")


def numbered_group_id(number: int) -> str:
    return f"{number:08x}{_ENDING}"


def has_derived_or_test_id(first: Manifest) -> bool:
    return (
        first.group_id.endswith(_ENDING) or bool(_READABLE.fullmatch(first.group_id)) or has_derived_id(first)
    )


def is_bound_or_readable_id(vault_id: str, group_id: str) -> bool:
    return bool(_READABLE.fullmatch(group_id)) or is_bound_group_id(vault_id, group_id)
