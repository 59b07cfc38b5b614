"""The `quorate setup` command, which installs a coordinator on a machine that has Postgres and Redis.

The `backup` command is here too, because the test of a backup creates a database as the setup does.
"""
