#!/bin/sh
# A stand-in for the entry point of the official Postgres image, with only what docker/compose.yaml uses.
set -eu
PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
export PGDATA=/var/lib/postgresql/data LANG=C.UTF-8
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    initdb --pwfile "$POSTGRES_PASSWORD_FILE" $POSTGRES_INITDB_ARGS
    echo "host all all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
    pg_ctl --options "-c listen_addresses=''" start
    for script in /docker-entrypoint-initdb.d/*.sh; do "$script"; done
    pg_ctl stop
fi
exec postgres -c "listen_addresses=*"
