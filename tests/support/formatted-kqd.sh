#!/usr/bin/env bash
# formatted-kqd.sh SERVER.PROPERTIES: runs kqd for Apache Kafka's integration tests, which choose feature levels when
# they format storage. BIN holds kq and kqd. KQ_CLUSTER_ID, KQ_METADATA_VERSION and KQ_FEATURES (NAME=LEVEL,...) are
# passed to kafka-storage.sh.
set -euo pipefail
# The tests of Kafka 4.4 default to a level that no release has.
[ "${KQ_METADATA_VERSION:-}" != 4.5-IV0 ] || KQ_METADATA_VERSION=4.4
flags=(--cluster-id "${KQ_CLUSTER_ID:?}" ${KQ_METADATA_VERSION:+--release-version "$KQ_METADATA_VERSION"})
IFS=, read -ra features <<<"${KQ_FEATURES:-}"
for feature in "${features[@]}"; do flags+=(--feature "$feature"); done
(exec -a kafka-storage.sh "${BIN:?}/kq" format --ignore-formatted --config "$1" "${flags[@]}")
exec "$BIN/kqd" --config "$1" --override http.listener=
