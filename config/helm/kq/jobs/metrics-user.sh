#!/bin/bash
# The Job after an installation or upgrade: gives the user $1 the Secret's metrics-password, and with $2 = true the right
# to read metrics.
set -euo pipefail
user=$1 needs_acl=$2 password=/etc/kafka/secrets/sasl/metrics-password
if [ ! -s $password ]; then
  echo "the PodMonitor has no password (hint: add metrics-password to the Secret in sasl.existingSecret, or set" \
    "metrics.login=false for open metrics)" >&2
  exit 2
fi

as_admin() { kq "$@" --command-config /mnt/shared/config/client.properties; }

set_up_user() {
  as_admin user create "$user" --password-file $password --if-not-exists || return
  as_admin user passwd "$user" --password-file $password || return
  if [ "$needs_acl" = true ]; then as_admin acl add "$user" --operation describe --kafka-cluster; fi
}

# The brokers may still be starting. The Job's deadline ends the attempts.
until set_up_user; do sleep 1; done
