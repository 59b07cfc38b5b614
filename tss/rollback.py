"""The check that an older release can read the stored vault policies and requests."""

from django.db.models.functions import Length

from tss.builders.node_versions import ERASE_AFTER_BACKUP, FEATURE_VERSIONS, LARGE_PSBT, find_entry_feature
from tss.documents import parse_intent, parse_policy
from tss.models import TssRequest
from vaults.errors import wrong_state
from vaults.models import Vault
from wire.intents.intent import ERASE, KEY_CREATION_TYPES, POLICY_CHANGE
from wire.intents.sign_batch import MAX_MESSAGE_BYTES
from wire.policy.vault_policy import OPTIONS
from wire.software_version import parse_version


def check_rollback(target: str, **_: object) -> None:
    """Raise ServiceError 2029 if release `target` cannot parse a policy or a request, even a failed one."""
    if parse_version(target) >= parse_version(FEATURE_VERSIONS[ERASE_AFTER_BACKUP]):
        return
    refusal = f"A rollback to {target} is not possible, because that release cannot read"
    for request in TssRequest.objects.filter(type__in=(*KEY_CREATION_TYPES, POLICY_CHANGE, ERASE)).iterator():
        policy = parse_policy(request.new_policy or request.policy)
        if feature := find_entry_feature(parse_intent(request.intent), policy):
            raise wrong_state(f"{refusal} `{feature}` in request {request.pk}.")
    for request in TssRequest.objects.alias(size=Length("intent")).filter(size__gt=2 * MAX_MESSAGE_BYTES):
        if (batch := parse_intent(request.intent).sign) and batch.is_large:
            raise wrong_state(f"{refusal} `{LARGE_PSBT}` in request {request.pk}.")
    for vault_id, text in Vault.objects.values_list("pk", "policy").iterator():
        for name in (name for name in OPTIONS if getattr(parse_policy(text), name)):
            raise wrong_state(f"{refusal} `{name}` in the policy of vault {vault_id}.")
