"""The campaign `restore`, which compares an exchange's books with the chain after a restore.

`bin/campaign restore` runs an exchange's backend on Postgres and anvil, with three real nodes. The backend
takes deposits, sweeps them and sends gas. It creates, speeds up, cancels and repeats withdrawals through both
APIs, and keeps one set of books from each API's events. Each of the 36 seeds restores a dump from a random
moment. The seeds differ in whether the rules have `requesters`, whether the operator runs `restored load`,
how many nodes sleep, whether a callback is set, and whether Redis and the mempool survive. The same seeds run
on Bitcoin Knots. The dump comes from `backup make`. An API key is revoked after it, and must be refused, or a
review of access be open.

From seed 31 on, one of the three nodes is a service signer whose store goes back with the database. It signs
with one person after the dump, and that person sleeps after the restore. The vault must then wait, although
the other two nodes have answered.

A seed passes if nobody is paid or credited twice, no final status is false, and nothing stays open. The
books, and the statements for random periods, must equal the chain to the base unit. `bin/test --all` runs one
seed.

Further cases run real processes on their own Postgres and Redis. They put both servers' files back, with and
without `restored enter`, and with and without the rule `+@all -@dangerous`. They also load a backup that is
older than a vault and the dump of every release, and run 20 KeyGens across a reboot.

A failure keeps its seed, steps, events and traceback in `var/restore/`.
`QUORATE_RESTORE_SEEDS=4 bin/campaign restore` repeats that seed's plan with new keys. The nodes and workers
run step by step in one process, and the provider is honest, so races, reorgs and provider faults are left to
`bin/campaign chaos`.
"""
