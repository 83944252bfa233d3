#!/bin/bash
# install.sh ROOT OWNER: adds the image's scripts, links and directories to the file system at ROOT, which has kq and kqd
# in /opt/kafka/bin. OWNER gets the paths that a broker or Testcontainers writes to.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$1"

mkdir -p opt/kafka/{config,libexec} opt/bitnami/scripts/kafka etc/kafka/docker etc/confluent/docker
install -m 755 "$here"/scripts/* opt/kafka/libexec
install -m 755 "$here"/confluent/* etc/confluent/docker
install -m 644 "$here"/../{consumer,producer}.properties opt/kafka/config

# The start commands of Apache's, Bitnami's and wurstmeister's images.
for path in etc/kafka/docker/run opt/bitnami/scripts/kafka/run.sh usr/bin/start-kafka.sh; do
  ln -s /opt/kafka/libexec/start.sh "$path"
done
ln -s /opt/kafka/libexec/zookeeper-server-start.sh usr/bin/zookeeper-server-start
ln -s /opt/kafka opt/bitnami/kafka

# Confluent's image has the scripts without .sh.
ln -s /opt/kafka/bin/{kq,kqd} usr/bin
for name in acls broker-api-versions configs console-consumer console-producer consumer-groups consumer-perf-test \
  delegation-tokens delete-records dump-log get-offsets leader-election log-dirs metadata-quorum producer-perf-test \
  reassign-partitions run-class server-start server-stop storage topics; do
  install -m 755 "$here"/../release/kafka-script.sh "opt/kafka/bin/kafka-$name.sh"
  for path in "usr/bin/kafka-$name"{,.sh}; do ln -s "/opt/kafka/bin/kafka-$name.sh" "$path"; done
done

# A new named volume takes the owner of the directory that it covers. Group 0 is for a container with another user ID.
mkdir -p var/lib/{kq,kafka/data} bitnami/kafka/data kafka tmp/{kafka-logs,kraft-combined-logs} etc/kafka/secrets \
  mnt/shared/config opt/kafka/logs
writable=(var/lib/{kq,kafka} bitnami kafka tmp/{kafka-logs,kraft-combined-logs} etc/{kafka,confluent} mnt/shared/config
  opt/kafka/{config,logs})
chown -hR "$2" "${writable[@]}"
chmod -R g+w "${writable[@]}"
