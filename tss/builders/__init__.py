"""Request builders: one function per request type, which validates a `CreationContext` and returns a `Draft`.

A request is built in one direction: `context` reads the vault, a builder drafts the request, and `rows` turns
the draft into its intent and unsaved rows.
"""

from collections.abc import Callable
from functools import partial

from django.db import transaction

from tss.builders import admission, outside_approvals
from tss.builders.context import CreationContext, lock_and_load_context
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

_BY_TYPE: dict[RequestType, Callable[[CreationContext], Draft]] = {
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


def build_draft(context: CreationContext) -> Draft:
    """Validate the request against its vault, and return the draft. Raises ServiceError."""
    admission.check_vault_allows(context)
    draft = _BY_TYPE[RequestType(context.type)](context)
    outside_approvals.check_tiers_stay_possible(context, draft)
    admission.check_no_open_request(context, draft)
    admission.check_not_stalled(context, draft)
    return draft


def _load_and_build(type: RequestType, params: RequestParams) -> Draft:
    with transaction.atomic():
        return _BY_TYPE[type](lock_and_load_context(params))


# These public builders read the vault themselves.
BUILDERS: dict[RequestType, Callable[[RequestParams], Draft]] = {
    type: partial(_load_and_build, type) for type in _BY_TYPE
}

__all__ = ["BUILDERS", "Draft", "RequestParams"]
