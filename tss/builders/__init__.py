"""Request builders: one function per request type, which validates a `RequestParams` and returns a `Draft`.

The package also holds what the builders share: rosters, source holders, quorum checks and node versions.
"""

from collections.abc import Callable

from mpc._aliases import add_deprecated_aliases
from tss.builders.draft import Draft
from tss.builders.erase import build_erase
from tss.builders.governance_changes import build_policy_change, build_role_change
from tss.builders.key_import_export import build_export, build_import
from tss.builders.keygen_reshare import (
    build_key_gen,
    build_key_gen_from_key_group,
    build_recovery,
    build_refresh,
    build_reshare,
)
from tss.builders.params import RequestParams
from tss.builders.signing import build_sign
from tss.models import RequestType

BUILDERS: dict[RequestType, Callable[[RequestParams], Draft]] = {
    RequestType.KEY_GEN: build_key_gen,
    RequestType.KEY_GEN_FROM_KEY_GROUP: build_key_gen_from_key_group,
    RequestType.RECOVERY: build_recovery,
    RequestType.REFRESH: build_refresh,
    RequestType.RESHARE: build_reshare,
    RequestType.SIGN: build_sign,
    RequestType.IMPORT: build_import,
    RequestType.EXPORT: build_export,
    RequestType.ROLE_CHANGE: build_role_change,
    RequestType.POLICY_CHANGE: build_policy_change,
    RequestType.ERASE: build_erase,
}

__all__ = ["BUILDERS", "Draft", "RequestParams"]

add_deprecated_aliases(globals(), Wish="RequestParams")
__all__ += ["Wish"]
