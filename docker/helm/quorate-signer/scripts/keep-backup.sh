# Keeps an up-to-date backup on the backup volume: sh keep-backup.sh INTERVAL_SECONDS PLACE
# A failure ends the container, so that Kubernetes reports the pod as not ready.
set -eu
export QUORATE_NODE_BACKUP_PLACE="$2"
trap 'exit 0' TERM

while true; do
    # The node accepts only a password file that its owner alone can read. /tmp is in memory.
    install -m 600 /run/secrets/quorate/backup-password /tmp/backup-password
    quorate signer backup keep /var/backups/quorate --backup-password-file /tmp/backup-password
    # A shell handles a signal during `wait`, but not during a command in the foreground.
    sleep "$1" &
    wait $!
done
