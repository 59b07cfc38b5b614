"""The error model of Sodot's API: a fixed list of error types, and five HTTP statuses."""

from signers.errors import NodeError

BAD_REQUEST_TYPES = (
    "already_performed_keygen",
    "api_key_not_found",
    "bad_n_and_t_params",
    "bad_request_params",
    "batch_too_large",
    "executor_result",
    "key_id_not_exists",
    "key_operation_before_keygen",
    "policy_in_use_by_keys",
    "policy_in_use_by_users",
    "policy_not_found",
    "policy_validation_failed",
    "room_creation_problem",
    "rule_in_use",
    "rule_not_found",
    "rule_not_in_policy",
    "server_share_backup_setting_disabled",
    "unique_violation",
    "user_has_associated_keys",
    "user_id_not_exists",
    "user_name_already_exists",
    "you_have_to_be_admin",
)
ACCESS_DENIED, NOT_FOUND, INTERNAL_PROBLEM = "access_denied", "not_found", "internal_problem"
_STATUS_BY_TYPE = {ACCESS_DENIED: 401, NOT_FOUND: 404, INTERNAL_PROBLEM: 500}

# Any other node error, such as a failed ceremony, becomes `executor_result`.
_TYPE_BY_NODE_CODE = {
    "unknown_key": "key_id_not_exists",
    "no_share": "key_operation_before_keygen",
    "has_share": "already_performed_keygen",
    "storage_failed": INTERNAL_PROBLEM,
    "bad_share_set": INTERNAL_PROBLEM,
}


class VertexError(Exception):
    """An error response. `err_type` is one of the types above; `message` is for people and has no secret."""

    def __init__(self, err_type: str, message: str) -> None:
        super().__init__(message)
        self.err_type, self.message = err_type, message

    @property
    def status(self) -> int:
        return _STATUS_BY_TYPE.get(self.err_type, 400)

    def to_json(self) -> dict[str, str]:
        return {"err_msg": self.message, "err_type": self.err_type}

    @classmethod
    def from_error(cls, error: VertexError | NodeError) -> VertexError:
        """Translate a node error to Sodot's error types. The node's own code stays in the message."""
        if isinstance(error, VertexError):
            return error
        default_type = INTERNAL_PROBLEM if error.code.startswith("sealed_") else "executor_result"
        return cls(_TYPE_BY_NODE_CODE.get(error.code, default_type), f"{error.code}: {error.message}")


def bad_params(name: str, message: str) -> VertexError:
    """Return the error for an invalid request parameter."""
    return VertexError("bad_request_params", f"{name}: {message}")
