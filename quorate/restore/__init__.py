"""Backups and restores of the coordinator's database (docs/operators/restore.md).

`backups` makes a backup, which `quorate.setup` can test. `loading` replaces the data by a dump, and `access`
withdraws again what the dump has brought back. `detection` notices lost commits, `restarts` waits where it
cannot tell, and `state` enters the state "Restored". Nodes report what they signed to `node_api`. `progress`
says what is still unknown, and `ending` ends the state, in which `rebuild` recreates the lost transfers.
Those that cannot go on by themselves are `held`. `lost_vaults` brings back vaults that the backup lacks.

A restore pays nothing twice, because of these invariants:

* While a vault is Restored, `change_transfer` refuses every unpaid final state, and no request of a transfer
  starts.
* A service signer's reports are used, but its answer never counts (`progress`), because its store may have
  gone back with the database.
* A node's report never causes a signature. A lost request is believed only with its note (`tss/notes.py`),
  which also carries the ids that no intent has.
* A transaction belongs first to the reported attempt whose bytes it signs, and only then to a transfer with
  its terms (`quorate/evm/transfers/tracking/attribution.py`).
"""
