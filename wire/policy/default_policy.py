"""The built-in default of a vault policy, with which nodes compare a vault's first policy (R12)."""

from wire.intents.intent import ERASE, EXPORT, IMPORT, REQUEST_TYPES
from wire.policy.vault_policy import MIN_APPROVALS, VaultPolicy

_DAY_MS = 24 * 3600 * 1000
# Approvers cannot create requests, because the requester should not also approve (R14). Auditors only read.
_CREATORS = ("admin", "operator", "robot")
# Nobody may create these request types until the policy enables them. Nodes older than 0.3.0 cannot parse a
# policy that mentions Erase.
_DISABLED = (IMPORT, EXPORT, ERASE)


def default_policy(vault_id: str) -> VaultPolicy:
    return VaultPolicy(
        vault_id=vault_id,
        creators={type: _CREATORS for type in REQUEST_TYPES if type not in _DISABLED},
        request_lifetime=3 * _DAY_MS,
        required_approvals=MIN_APPROVALS,
        erase_grace=_DAY_MS,
        shared_nodes=True,
        erase_after_backup=True,
    )
