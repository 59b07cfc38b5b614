"""Request builders: one function for each request type, which validates a `Wish` and returns a `Draft`."""

from collections.abc import Callable

from tss.builders.draft import Draft
from tss.builders.erase import erase
from tss.builders.governance_changes import policy_change, role_change
from tss.builders.key_import_export import export, import_key
from tss.builders.keygen_reshare import key_gen, key_gen_from_key_group, recovery, refresh, reshare
from tss.builders.params import Wish
from tss.builders.signing import sign
from tss.models import RequestType

BUILDERS: dict[RequestType, Callable[[Wish], Draft]] = {
    RequestType.KEY_GEN: key_gen,
    RequestType.KEY_GEN_FROM_KEY_GROUP: key_gen_from_key_group,
    RequestType.RECOVERY: recovery,
    RequestType.REFRESH: refresh,
    RequestType.RESHARE: reshare,
    RequestType.SIGN: sign,
    RequestType.IMPORT: import_key,
    RequestType.EXPORT: export,
    RequestType.ROLE_CHANGE: role_change,
    RequestType.POLICY_CHANGE: policy_change,
    RequestType.ERASE: erase,
}

__all__ = ["BUILDERS", "Draft", "Wish"]
