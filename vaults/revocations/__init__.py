"""Withdrawn access, which a restore of the database must not bring back (docs/operators/restore.md).

A service that takes access away, or gives it back, calls `changes.note`. The entry is stored in the same
transaction, and copied to the `record` outside the database. An entry that only the record has was lost in a
restore, so `changes.catch_up` applies it again, with the function that its app has registered in `kinds`.
"""
