"""The state "Restored" of a vault, whose database may have lost transfers (docs/operators/restore.md).

`loading` replaces the data with a dump, and `access` withdraws again what the dump has brought back.
`detection` notices lost commits, and `state` enters the state. Nodes report what they signed to `node_api`.
`progress` says what is still unknown, and `ending` ends the state, in which `rebuild` recreates the lost
transfers. Those that cannot go on by themselves are `held`.
"""
