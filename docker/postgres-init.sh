#!/bin/sh
# The Postgres image runs this once, when it creates its data folder. The coordinator and the service signer each
# get their own role and database, and neither can connect to the other's database.
set -eu
secrets=${SECRETS:-/run/secrets}
for name in coordinator service_signer; do
    psql --no-psqlrc --quiet --set ON_ERROR_STOP=1 --username "${POSTGRES_USER:-postgres}" --dbname postgres \
        --set role="quorate_$name" --set password="$(cat "$secrets/${name}_password")" <<'SQL'
CREATE ROLE :"role" LOGIN PASSWORD :'password';
CREATE DATABASE :"role" OWNER :"role";
REVOKE ALL ON DATABASE :"role" FROM PUBLIC;
SQL
done
