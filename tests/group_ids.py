"""Numbered group ids that nodes accept for any role and holders, as if the attacker had found collisions.

The rules of a vault's history must also hold when two groups have one id, which older releases allowed.
"""

from wire.holders.manifest import Manifest, has_derived_id

# The last digits name `tests.signers.builders.VAULT`.
_ENDING = "-0000-4000-8000-6d3f0c4e9f43"


def numbered_group_id(number: int) -> str:
    return f"{number:08x}{_ENDING}"


def has_derived_or_numbered_id(first: Manifest) -> bool:
    return first.group_id.endswith(_ENDING) or has_derived_id(first)
