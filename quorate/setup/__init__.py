"""The `quorate setup` command, which installs a coordinator on a machine that has Postgres and Redis."""
