"""The table of advice: for each refusal code and failure code, who must do what, and whether a retry helps.

A node's page tells its holder never to lift a protection because the web console says so. No row does that.
"""

from dataclasses import dataclass
from enum import StrEnum

from tss.ceremonies.failure_reasons import FailureCode
from wire.node_api.node_api_limits import WRONG_CODE
from wire.node_api.setup_report import OUTDATED_RULES


class Who(StrEnum):
    """The person who must act. `HOLDER` is the holder of the node that has refused or failed."""

    HOLDER = "holder"
    GROUP = "group"
    REQUESTER = "requester"
    OPERATOR = "operator"


class Retry(StrEnum):
    """Whether a retry can help. Unless it is `NO`, a retry also helps if it can leave the node out."""

    NOW = "now"
    AFTER_FIX = "after_fix"
    WITHOUT_NODE = "without_node"
    NO = "no"


@dataclass(frozen=True)
class Advice:
    """A row of the table. `label` is a short name for the problem of a holder's node.

    `task` continues the sentence "NAME must", and may use {signer}, {vault}, {request} and {nodes}.
    """

    who: Who
    retry: Retry
    task: str
    label: str = "refused"


# The coordinator gives a node's `WRONG_CODE` this code if no confirmation code can approve the request.
DECIDE_ON_NODE = "decide_on_node"
NO_ANCHOR, UNPINNED, DELAYED, FROZEN = "no_anchor", "unpinned_node", "delayed", "frozen"
DATABASE_BEHIND = "database_behind"

# The keys are codes, separated by white space.
_ROWS: dict[str, Advice] = {
    # The node's set-up and state
    UNPINNED: Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "pin the other holders: compare fingerprints under “Other holders” on the node's page, or run "
        "{signer} pin. Pairing also pins new holders, but not a node that was unpinned",
        "fingerprints not compared",
    ),
    NO_ANCHOR: Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "join the vault: open the request on the node's page or run {signer} anchor join {vault}, and "
        "compare the vault's fingerprint with a current holder",
        "has not joined the vault",
    ),
    "no_backup_password": Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "start Quorate Signer, and write down the backup password",
        "backup password needed",
    ),
    "software_too_old unknown_field unknown_version unknown_type unknown_protocol": Advice(
        Who.HOLDER, Retry.AFTER_FIX, "upgrade the node to the coordinator's release", "upgrade needed"
    ),
    "not_yet_valid stale_hello clock_behind": Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "check the clock of the node's computer. If it is right, the clock of the coordinator or of "
        "another node is wrong",
        "clocks differ",
    ),
    "expired": Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "check the clock of the node's computer, unless the request has really expired",
    ),
    "storage_failed": Advice(
        Who.HOLDER, Retry.AFTER_FIX, "free some space on the node's disk, or repair the disk"
    ),
    "no_private_key": Advice(
        Who.HOLDER, Retry.AFTER_FIX, "give the node the private keys again, with {signer} import bring"
    ),
    "missing_attachment missing_entries": Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "keep the node running until it has downloaded the vault's address book and history",
        "still downloading",
    ),
    "pin_tampered anchor_tampered": Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "find out who has changed the node's database, because the computer may be compromised. If it is "
        "safe, compare the fingerprint again, or restore the node from a backup",
    ),
    """internal_error mpc_error invalid_parameters bad_encoding invalid_scalar decryption_failed
    invalid_certificate wrong_state computation_fault bad_result""": Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "read the node's log ({signer} log), and repair the node or report the error as a bug",
    ),
    "quarantined no_share refresh_needed certificate_without_share": Advice(
        Who.REQUESTER,
        Retry.WITHOUT_NODE,
        "have the group's key shares rotated, so that the node of {nodes} gets a usable share. Until then, "
        "other holders must take its place",
        "needs a new share",
    ),
    "vault_busy too_many_sessions": Advice(
        Who.REQUESTER,
        Retry.AFTER_FIX,
        "wait until the other ceremonies on the node of {nodes} have ended, which takes up to ten minutes",
        "busy",
    ),
    "stale_attempt deadline": Advice(
        Who.GROUP, Retry.NOW, "keep their nodes running until the request is finished"
    ),
    # The node's rules and its holder's decision
    "no_rule threshold_below_floor": Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "decide whether the node's rules (policy.toml) should allow this request, and change them if so. "
        "Otherwise the requester must ask for something that they allow",
        "not allowed by its rules",
    ),
    OUTDATED_RULES: Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "review and update the node's outdated rules, under “Rules and limits” on its page or with {signer} "
        "policy --upgrade. Until then, the node approves no payment by itself",
        "rules outdated",
    ),
    "bare_digest gives_account_away": Advice(
        Who.REQUESTER,
        Retry.WITHOUT_NODE,
        "request a transaction that nodes can decode, and that gives nobody control of the account. The "
        "rules of {nodes} do not allow blind signing",
        "not allowed by its rules",
    ),
    DELAYED: Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "wait for the delay in the node's rules, which gives the other holders time to object",
        "delayed",
    ),
    "not_now": Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "wait until the node's rules allow the request, or add a rule that asks the holder",
        "delayed",
    ),
    "not_automatic": Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "review the request on the node itself, and approve it there ({signer} approve {request})",
    ),
    WRONG_CODE: Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "enter the confirmation code of this request again, or decide on the node's page",
        "wrong code",
    ),
    DECIDE_ON_NODE: Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "decide on the node's page, because no confirmation code can approve this request",
        "",
    ),
    "withdrawn": Advice(
        Who.REQUESTER,
        Retry.WITHOUT_NODE,
        "find out why an approval was withdrawn. That holder's node never takes part in this request again",
    ),
    "unproved_approval": Advice(
        Who.GROUP,
        Retry.AFTER_FIX,
        "confirm that the holder whose approval proves no key share is still a holder, and then run"
        " `quorate-signer changes accept` for this request on each node that has refused it",
    ),
    "rejected": Advice(
        Who.REQUESTER,
        Retry.NO,
        "find out why a holder has rejected the request, because a rejection is final",
    ),
    # The request
    "not_approved_here request_missing already_ended share_erased needs_repair": Advice(
        Who.REQUESTER,
        Retry.WITHOUT_NODE,
        "replace this request if it needs the node of {nodes}, which can no longer take part in it",
    ),
    """already_succeeded too_many_attempts own_card_mismatch card_rolled_back
    former_credential receiver_removed key_proof_expired may_be_erased bad_remaining_recovery
    missing_approval""": Advice(
        Who.REQUESTER,
        Retry.NO,
        "check whether the request is still wanted, because it or its approvals are out of date",
    ),
    """locks_vault node_shared threshold_too_low service_has_threshold service_has_key
    overlap_not_accepted revoked_node returning_nodes type_not_in_policy requester_not_in_policy
    lifetime_above_policy mixed_networks not_own_address source_not_main erases_main
    other_organisation""": Advice(
        Who.REQUESTER,
        Retry.NO,
        "correct what the node's reason names, because the node does not allow the request in this form",
    ),
    "group_has_key": Advice(
        Who.REQUESTER,
        Retry.NO,
        "create a new group, because a node has already activated shares of this group",
    ),
    # The vault
    FROZEN: Advice(
        Who.GROUP,
        Retry.NO,
        "find out why the vault was frozen. Only a policy change by the Main group lifts the freeze",
        "vault is frozen",
    ),
    "history_conflict": Advice(
        Who.GROUP,
        Retry.NO,
        "settle the conflict in the vault's history first, in the way that the node's reason names",
    ),
    "may_be_main recovery_undecided refresh_first": Advice(
        Who.GROUP,
        Retry.NO,
        "first complete the change that the node's reason names, because erasing the group is not safe yet",
    ),
    "set_undecided": Advice(
        Who.GROUP,
        Retry.NO,
        "keep all nodes of the earlier attempt running, so that they complete or abandon its key shares",
    ),
    """pending_change source_not_certified target_not_certified unproved_request bad_decree
    disputed_source""": Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "read the refusal on the node's own page, and call the other holders, because the node cannot "
        "verify an earlier change of the vault",
    ),
    f"""{DATABASE_BEHIND} source_superseded target_superseded unknown_policy unknown_history
    behind_peers set_superseded source_retired target_retired vault_has_key""": Advice(
        Who.GROUP,
        Retry.NO,
        "keep their nodes running, because a node knows another state of the vault than the request. If "
        "the coordinator's database was restored from an older backup, it recovers the missing data from "
        "the nodes within minutes. If the problem persists, the operator must restore a newer backup",
    ),
    # Data that an honest coordinator never sends
    "pin_mismatch card_conflict": Advice(
        Who.HOLDER,
        Retry.WITHOUT_NODE,
        "call the holder that the node names, and compare fingerprints. The request has other keys or "
        "another card than the node knows, so that holder's node or the coordinator may be compromised",
        "keys differ",
    ),
    """bad_intent bad_curves unexpected_document request_id_reused lifetime_too_long
    bad_vault_policy policy_hash_mismatch policy_vault_mismatch policy_not_successor
    bad_manifest manifest_hash_mismatch organisation_mismatch vault_mismatch group_mismatch
    role_mismatch epoch_mismatch threshold_mismatch participants_mismatch key_mismatch
    source_mismatch target_mismatch group_in_other_vault wrong_role wrong_epoch wrong_target_set
    source_not_recovery same_group not_in_place members_changed threshold_changed
    bad_replacement replaced_node_stays nothing_replaced bad_retires bad_eligible not_an_erase
    bad_key_proof bad_freeze not_a_holder bad_importer forged_recipient operators_overstated
    not_a_member no_vote no_ceremony foreign_certificate bad_approval approval_of_other_request
    unknown_approver forged_approval approval_out_of_time passkey_of_other_request
    unknown_credential passkey_out_of_time bad_client_data wrong_type wrong_challenge
    wrong_origin cross_origin bad_authenticator_data wrong_rp_id user_not_present
    user_not_verified forged_passkey""": Advice(
        Who.OPERATOR,
        Retry.NO,
        "find out why the request's documents are invalid for a node. The cause is a bug or a compromised "
        "coordinator, so tell the holders",
    ),
    """bad_dealers bad_session session_id_mismatch not_a_participant bad_envelope
    wrong_envelope_type wrong_session wrong_protocol unknown_sender reflected_message
    wrong_recipient wrong_round bad_signature incomplete_round echo_mismatch""": Advice(
        Who.OPERATOR,
        Retry.AFTER_FIX,
        "find out why a node has received invalid messages. The cause is a bug, or a compromised "
        "coordinator or node, so tell the holders",
    ),
    # Faults of a participant
    """malformed_message weak_session_key commitment_length invalid_point commitment_opening
    proof_of_possession foreign_constant degenerate_sharing duplicate_commitment
    prepared_signature activated_signature bad_share false_complaint bad_partial_signature
    nonce_opening two_announcements equivocation unreadable_message bad_notes bad_share_proof""": Advice(
        Who.GROUP,
        Retry.AFTER_FIX,
        "compare the logs of {nodes}, because one node accuses another without proof, and replace the node "
        "that is at fault",
    ),
    FailureCode.PROTOCOL_VIOLATION: Advice(
        Who.GROUP,
        Retry.WITHOUT_NODE,
        "call {nodes}, whose node has provably violated the protocol, and replace that node if it may be "
        "compromised",
    ),
    f"{FailureCode.PEER_BANNED} ot_extension_check product_check gamma_check": Advice(
        Who.GROUP,
        Retry.WITHOUT_NODE,
        "find out why one node has banned another, which may be compromised, and then replace that node or "
        "rotate the group's key shares. Until then, these two cannot sign together",
    ),
    f"""{FailureCode.INVALID_RESULT} degenerate_sum inconsistent_sum root_changed point_at_infinity
    wrong_shares degenerate_nonce nonce_mismatch degenerate_signature invalid_signature""": Advice(
        Who.GROUP,
        Retry.NOW,
        "compare their nodes' logs if this happens again, because the faulty node is unknown",
    ),
    # What the coordinator finds itself
    FailureCode.NODE_OFFLINE: Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "turn on the computer that runs the node, and keep it online until the request is finished",
        "offline",
    ),
    FailureCode.TIMED_OUT: Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "check that the node is running and online. If it is, its log says why it did not respond",
    ),
    FailureCode.SHARE_ABANDONED: Advice(
        Who.HOLDER,
        Retry.AFTER_FIX,
        "read in the node's log why it has given up its new share, and fix the cause",
    ),
    FailureCode.DATABASE_RESTORED: Advice(
        Who.GROUP, Retry.NOW, "keep their nodes running, so that they report what they have signed"
    ),
    FailureCode.COORDINATOR_ERROR: Advice(
        Who.OPERATOR, Retry.NO, "read the error in the worker's log, and fix it or report it as a bug"
    ),
    f"{FailureCode.OVERTAKEN} {FailureCode.RESULT_UNUSABLE}": Advice(
        Who.REQUESTER,
        Retry.NO,
        "check the vault's present holders and policy, because the result of this request no longer fits "
        "them",
    ),
}
ADVICE = {code: advice for codes, advice in _ROWS.items() for code in codes.split()}
# A node of a later release may send a code that this release does not know.
UNKNOWN = Advice(Who.HOLDER, Retry.AFTER_FIX, "find the cause in the node's log, and fix it")
