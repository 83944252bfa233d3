#!/bin/bash
# prepare_environment turns the conventions of the common Kafka images into variables for `kqd --env`. A setting that the
# user has made always stays.
# shellcheck source=/dev/null
source /opt/kafka/libexec/settings.sh
# shellcheck source=/dev/null
source /opt/kafka/libexec/bitnami.sh
value=''

prepare_environment() {
  run_wurstmeister_commands
  drop_embedded_zookeeper
  if is_bitnami; then read_bitnami_variables; fi
  default_listeners
  default_log_dirs
  if is_bitnami; then secure_as_bitnami; fi
  default_broker_id
  default_replication
}

# wurstmeister's image takes values from shell commands, and puts two of them in place of _{NAME_COMMAND}.
run_wurstmeister_commands() {
  local command name output
  for command in {HOSTNAME,PORT,BROKER_ID,RACK}_COMMAND; do
    [ -n "${!command-}" ] || continue
    output=$(bash -c "${!command}") || fail "$command failed (hint: the image has curl, route, hostname and awk, but no docker)"
    [ -n "$output" ] || fail "$command printed nothing (hint: the image has curl, route, hostname and awk, but no docker)"
    for name in "${!KAFKA_@}"; do export "$name=${!name//"_{$command}"/"$output"}"; done
    case $command in
      HOSTNAME_COMMAND) has_value listeners || default advertised.host.name "$output" ;;
      BROKER_ID_COMMAND) default broker.id "$output" ;;
      RACK_COMMAND) default broker.rack "$output" ;;
    esac
  done
}

# Testcontainers writes one of these files, and starts a ZooKeeper in the broker's container. A single kqd needs none.
drop_embedded_zookeeper() {
  [[ -f zookeeper.properties || -f /tmp/zookeeper.properties ]] || return 0
  if [[ ${KAFKA_ZOOKEEPER_CONNECT-} == localhost:* ]]; then unset KAFKA_ZOOKEEPER_CONNECT; fi
}

has_quorum() { has_value controller.quorum.voters || has_value controller.quorum.bootstrap.servers; }

default_listeners() {
  local port=9092 host='' name
  for name in KAFKA_{CFG_,}{ADVERTISED_,}LISTENERS; do [ -n "${!name-}" ] || unset "$name"; done
  # Kubernetes sets KAFKA_PORT=tcp://… for a service named kafka.
  if has_value port && [[ $value != tcp://* ]]; then port=$value; fi
  if has_value advertised.host.name; then host=$value; fi
  if has_value advertised.port || [ -n "$host" ]; then
    default advertised.listeners "PLAINTEXT://$host:${value:-$port}"
    unset KAFKA_ADVERTISED_{HOST_NAME,PORT}
  elif has_value listeners; then
    return
  elif has_value advertised.listeners; then
    # kqd derives other listeners itself. Bitnami's image keeps the default port.
    [[ ${value^^} =~ ^PLAINTEXT://[^,]*:([0-9]+)$ ]] || return 0
    is_bitnami || port=${BASH_REMATCH[1]}
  elif ! has_quorum && ! has_value zookeeper.connect && ! is_bitnami; then
    # For clients outside, through a published port.
    default advertised.listeners "PLAINTEXT://localhost:$port"
  fi
  if has_value process.roles && [ "$value" = controller ]; then
    default listeners CONTROLLER://:9093
  elif has_quorum && [[ $(is_set process.roles; echo "$value") != broker ]]; then
    default listeners "PLAINTEXT://:$port,CONTROLLER://:9093"
  else
    default listeners "PLAINTEXT://:$port"
  fi
}

# The data goes to the volume that the container has, where the image of that convention would put it.
default_log_dirs() {
  if has_value log.dirs || has_value log.dir; then return; fi
  local dir=/var/lib/kafka/data mount_point
  while read -r _ _ _ _ mount_point _; do
    case $mount_point in
      /bitnami|/bitnami/kafka|/bitnami/kafka/data) dir=/bitnami/kafka/data ;;
      /kafka) dir=/kafka/kafka-logs-$HOSTNAME ;;
      /tmp/kafka-logs|/tmp/kraft-combined-logs) dir=$mount_point ;;
    esac
  done </proc/self/mountinfo
  if [[ $dir == /kafka/* && ! -d $dir ]]; then
    # A recreated container has a new hostname. It continues with the data of its predecessor, if that is unambiguous.
    local earlier=(/kafka/kafka-logs-*/.lock)
    if [ ${#earlier[@]} = 1 ] && [ -w "${earlier[0]}" ] && flock -n "${earlier[0]}" true; then dir=${earlier[0]%/*}; fi
  fi
  override log.dirs "$dir"
}

# With ZooKeeper, Kafka generates a missing ID. This takes the stored one, or else one from the container's address.
default_broker_id() {
  if ! has_value zookeeper.connect || has_value node.id || { has_value broker.id && [ "$value" != -1 ]; }; then return; fi
  local id=1001
  has_value log.dirs || has_value log.dir
  local meta=${value%%,*}/meta.properties
  if [ -r "$meta" ] && [[ $(<"$meta") =~ node\.id=([0-9]+) ]]; then
    id=${BASH_REMATCH[1]}
  elif [[ $(hostname -i 2>/dev/null) =~ [0-9]+\.[0-9]+\.([0-9]+)\.([0-9]+) ]]; then
    id=$((1000 + BASH_REMATCH[1] * 256 + BASH_REMATCH[2]))
  fi
  override broker.id "$id"
}

# Files for Bitnami's and wurstmeister's images rely on a replication factor of 1 for the internal topics, and those for
# Confluent's on 3. They can look alike, so the number of brokers decides. With voters, kqd derives it from those.
default_replication() {
  local key
  if has_value offsets.topic.replication.factor; then return; fi
  for key in {transaction.state.log,share.coordinator.state.topic}.replication.factor; do
    if has_value "$key" && [ "$value" != 1 ]; then return; fi
  done
  if has_value zookeeper.connect || { has_value process.roles && [ "$value" = broker ]; }; then
    default internal.topics.allow.fewer.replicas true
  fi
}
