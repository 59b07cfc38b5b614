"""Withdrawn access, which a restore of the database must not bring back (docs/operators/restore.md).

A service that takes access away, or gives it back, calls `changes.note`. The entry is stored in the same
transaction, and copied to the `record` outside the database. An entry that only the record has was lost in a
restore, so `changes.catch_up` applies it again, with the function that its app has registered in `kinds`.

The record has only ids, fingerprints and role names. A later grant supersedes an entry, but a grant that the
backup lacks stays lost. Each change gets the audit event `access.withdrawn_again`. After a restore:

* Revoked keys and tokens, and used or revoked invitations and codes, do not work.
* A user has the lower of their rights, and no sessions if one of them was ended.
* A replaced credential works in neither form, and a user whose address was replaced has no e-mail address.
* A changed webhook endpoint is disabled, because the record has no URL. The newest secret signs alone.
* If Cobo's callback has changed, new transactions get HTTP 503 until `cobo callback` has set or removed it.
* A node whose owner has changed has no owner. Retired nodes, deleted groups, named replacements, cancelled
  requests and frozen coins are so again, except that a cancelled transfer is held.
"""
