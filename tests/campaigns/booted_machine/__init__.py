"""The campaign `booted-machine`, which boots Debian 13 in QEMU.

It reads the main commands from the manual, and changes no default of the product. `bin/install` and a first
`quorate setup`, which migrates the database, run in a chroot before the boot. Every installed version must
equal the lock.

`--case systemd` checks these steps with systemd 257:

1. `quorate setup` starts the coordinator, and Caddy serves it with its own CA.
2. Two nodes join with user units, one of them without polkit, and one with system units. They generate a
   2-of-3 key.
3. A wallet signer starts, and writes to its second store on another disk. The campaign creates no wallet.
4. A repeated `setup` restarts nothing. After a change of one unit, it restarts only that service.
5. The clock is moved past the hour, and the timers back up all four nodes.
6. After a power cut, everything starts without a login, a backup passes its drill, and two holders sign.

For `--case compose`, buildah builds the images from Debian's packages, with a stand-in for the entry point of
the Postgres image. The case checks these steps with Docker 26.1 and Compose 2.26:

1. Postgres creates its databases from the secrets. The tables come from a dump, so `migrate` has nothing to
   apply.
2. `docker compose up` starts the coordinator, all readiness checks pass, and `exec` creates an organisation.
3. The host's connections come from the gateway address that the coordinator trusts.
4. The service signer enrols and starts, with its store in Postgres. It gets no share.
5. The demo's three nodes generate a 2-of-3 key.
6. After a power cut, the coordinator becomes ready by itself. A repeated `up` starts all four nodes, and the
   demo's nodes sign.
"""
