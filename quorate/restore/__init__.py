"""Backups and restores of the coordinator's database (docs/operators/restore.md).

`backups` makes a backup, which `quorate.setup` can test. `loading` replaces the data by a dump, and `access`
withdraws again what the dump has brought back. `detection` notices lost commits, `restarts` waits where it
cannot tell, and `state` enters the state "Restored". Nodes report what they signed to `node_api`. `progress`
says what is still unknown, and `ending` ends the state, in which `rebuild` recreates the lost transfers.
Those that cannot go on by themselves are `held`. `lost_vaults` brings back vaults that the backup lacks.
"""
