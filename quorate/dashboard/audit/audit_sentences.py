"""The sentence for each type of audit event.

`{actor}` and `{subject}` become names with links. Any other field is a key of the event's details. A test
checks that every event that the code can record has a sentence.
"""

_ACCOUNTS = {
    "login.password": "{actor} logged in with a password from {address}",
    "login.passkey": "{actor} logged in with a passkey from {address}",
    "login.provider": "{actor} logged in with single sign-on from {address}",
    "login.denied": "A login as {subject} was refused",
    "logout": "{actor} logged out",
    "provider.linked": "{actor} was linked to an account of the identity provider",
    "passkey.added": "{actor} added the passkey “{label}”",
    "passkey.removed": "{actor} removed a passkey",
    "passkey.alarm": "A passkey of {subject} raised an alarm",
    "password.changed": "{actor} changed their password",
    "password.denied": "{actor} entered a wrong password while trying to change it",
    "recovery.begun": "{actor} created a one-time login code for {subject}",
    "recovery.done": "{actor} set a new password with a one-time login code",
    "recovery.done_by_provider": "{actor} set up single sign-on with a one-time login code",
    "one_time_codes.begun": "{actor} started to set up an authenticator app",
    "one_time_codes.added": "{actor} added an authenticator app",
    "one_time_codes.removed": "{actor} removed their authenticator app",
    "user.created": "{actor} created the account {subject}",
    "user.email_set": "{actor} changed the e-mail address of {subject}",
    "user.enabled": "{actor} enabled the account {subject}",
    "user.disabled": "{actor} disabled the account {subject}",
    "user.site_administrator_set": "{actor} turned {enabled} access to all organisations for {subject}",
}
_ORGANISATIONS = {
    "upgrade.finished": "{actor} finished the upgrade to {version}",
    "upgrade.reopened": "{actor} reopened the upgrade to {version}",
    "organisation.created": "{actor} created the organisation {subject}",
    "organisation.service_signer_set": "{actor} turned {enabled} the service signer for {subject}",
    "member.added": "{actor} added {subject} with the role {role}",
    "member.invited": "{actor} invited {subject}",
    "member.invitation_revoked": "{actor} revoked the invitation of {subject}",
    "member.role_changed": "{actor} changed the role of {subject} from {from} to {to}",
    "project.created": "{actor} created {subject}",
    "project.updated": "{actor} renamed {subject} to “{name}”",
    "api_key.granted": "{actor} created {subject}",
    "api_key.revoked": "{actor} revoked {subject}",
    "api_key.response_key_set": "{actor} changed the response key of {subject}",
    "rpc_key.granted": "{actor} created {subject}",
    "rpc_key.revoked": "{actor} revoked {subject}",
    "api.denied": "{actor} was denied the API request {subject}",
    "webhook_endpoint.created": "{actor} added {subject} on {host}",
    "webhook_endpoint.updated": "{actor} changed {subject}",
    "webhook_endpoint.secret_rotated": "{actor} rotated the secret of {subject}",
    "webhook_endpoint.resent": "{actor} sent events again to {subject}",
    "webhook_endpoint.disabled": "{actor} disabled {subject}",
    "webhook_event.test_sent": "{actor} sent a test webhook of the type {type}",
    "audit.alarm": "{actor} raised an alarm about {subject} of the audit log ({verdict})",
}
_NODES = {
    "enrolment_code.created": "{actor} created an enrolment code for the node “{name}”",
    "node.enrolled": "{actor} was enrolled",
    "node.enrolment_denied": "{actor} was refused enrolment",
    "node.owner_assigned": "{actor} changed the owner of {subject}",
    "node.card_changed": "{actor} changed its passkeys or its approval method",
    "node.backed_up": "{actor} made a backup",
    "node.drilled": "{actor} passed a restore test",
    "node.denied": "{actor} sent data that the coordinator refused",
}
_VAULTS = {
    "vault.key_planned": "{actor} chose the holders of {subject}, with the threshold {threshold}",
    "vault.key_plan_cancelled": "{actor} cancelled the set-up of {subject}",
    "vault.created": "{actor} created {subject}",
    "vault.updated": "{actor} renamed {subject} from “{from}” to “{to}”",
    "vault.policy_changed": "{actor} put a new policy into force for {subject}",
    "vault.side_chosen": "{actor} chose another side of the conflict in the history of {subject}",
    "vault.upload_accepted": "{actor} accepted an unconfirmed past request of {subject}",
    "vault.frozen": "{actor} froze {subject}",
    "vault.address_allocated": "{actor} allocated the address with the index {index} of {subject}",
    "vault.first_free_index_stated": "{actor} stated that {index} is the first free address of {subject}",
    "vault.address_watched": "{actor} began to watch the address with the index {index} of {subject}",
    "vault.allocation_stopped": "{actor} stopped the allocation of addresses of {subject}",
    "vault.rescan_started": "{actor} started a rescan of {subject} on chain {chain_id} from block {block}",
    "group.created": "{actor} created {subject}",
    "group.deleted": "{actor} deleted {subject}",
    "group.holder_changed": "{actor} changed the replacement for a holder of {subject}",
    "group.refresh_scheduled": "{actor} changed the key share rotation schedule of {subject}",
    "group.refresh_skipped": "{actor} skipped the scheduled key share rotation of {subject}",
    "share_set.erased": "{actor} erased its old key share after {subject}",
    "share_set.abandoned": "{actor} discarded its new key share from {subject}",
    "share_set.missing": "{actor} has newer key shares of {subject} than the coordinator knows",
}
_REQUESTS = {
    "tss_request.created": "{actor} requested {subject}",
    "tss_request.approved": "{actor} approved {subject}",
    "tss_request.withdrawn": "{actor} withdrew the approval of {subject}",
    "tss_request.awaitingapproval": "{subject} awaits approval again because of {actor}",
    "tss_request.rejected": "{actor} rejected {subject}",
    "tss_request.refused": "{actor} refused to take part in {subject}",
    "tss_request.introduced": "{actor} pinned a new holder's node for {subject}",
    "tss_request.cancelled": "{actor} cancelled {subject}",
    "tss_request.expired": "{subject} expired",
    "tss_request.unsatisfiable": "{subject} is no longer possible",
    "tss_request.running": "The holders' nodes started to carry out {subject}",
    "tss_request.succeeded": "The holders' nodes completed {subject}",
    "tss_request.failed": "{subject} failed",
    "tss_request.evidence": "{actor} reported conflicting messages in {subject}",
    "tss_request.abandoned": "{actor} abandoned a stalled attempt of {subject}",
    "tss_request.completed_late": "A stalled attempt of {subject} was completed late",
    "tss_request.shown_as_past": "{actor} uploaded the record of {subject} after a database restore",
    "tss_request.payment_sent": "The transaction of {subject} was broadcast",
    "tss_request.payment_refused": "The RPC provider refused the transaction of {subject}",
    "tss_request.payment_mined": "The transaction of {subject} was mined",
    "tss_request.payment_failed": "The transaction of {subject} failed on chain",
    "denied": "A vote or message of {actor} for {subject} was refused",
    "alarm": "A suspicious vote was submitted in the name of {actor} for {subject}",
    "transfer.created": "{actor} created {subject}",
    "transfer.updated": "{subject} was updated, and its state is “{state}”",
    "transfer.settled": "{actor} settled {subject} as “{state}”",
    "transfer.reorged": "A chain reorganisation removed the block of {subject}",
    "transfer.replacement_requested": "{actor} asked to speed up or cancel {subject}",
}
_WALLETS = {
    "wallet_environment.created": "{actor} created {subject}",
    "wallet_environment.issuer_added": "{actor} added a token issuer to {subject}",
    "wallet_environment.issuer_removed": "{actor} removed a token issuer from {subject}",
    "wallet.ceremony_opened": "{actor} started the operation “{operation}” on {subject}",
    "wallet.share_set_activated": "{actor} activated new key shares of {subject}",
    "wallet.denied": "{actor} was denied the wallet request {subject}",
}
SENTENCES = _ACCOUNTS | _ORGANISATIONS | _NODES | _VAULTS | _REQUESTS | _WALLETS

# `tss_request.approved` names a node if more votes are needed. Otherwise it is the change of state, which has
# a reason only if a failed request is retried.
LAST_APPROVAL = "{actor} gave the last approval that was needed for {subject}"
RETRY = "{actor} retried {subject}"
# This sentence is for an event that a newer release has written, or whose details lack a field.
FALLBACK = "{actor} caused the event “{act}” for {subject}"
