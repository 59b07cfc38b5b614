"""A sample API request that a client has signed, with its intent."""

from dataclasses import replace

from tests.chains.evm_builders import PAYEE, transaction
from tests.wire.builders import intent
from tests.wire.signed_requests import ApiClient, evm_body
from wire.intents.intent import IntentRequester
from wire.intents.sign_batch import BatchItem, SignBatch

CLIENT, PAYMENT = ApiClient(), transaction(PAYEE, value=5)
BATCH = SignBatch("ecdsa", "keccak256", (BatchItem(PAYMENT, (0, 1)),))
INTENT = intent(
    "Sign",
    sign=BATCH,
    requester=IntentRequester("robot", "1", CLIENT.key),
    description="",
    overlap_accepted=False,
)
INTENT = replace(INTENT, vault_id="6e46d04f-86f5-4b3c-8c5f-0d5f5b6c9a10")
PATH, NOW = f"/vaults/{INTENT.vault_id}/requests", INTENT.not_before
REPLACE = "/requests/20260101/replace"
CREATED = CLIENT.call(PATH, evm_body(PAYMENT), NOW)
