#!/bin/bash
# The variables of bitnami/kafka that are not broker settings. kqd reads those with the prefix KAFKA_CFG_ itself.
# shellcheck source=/dev/null
source /opt/kafka/libexec/listeners.sh
# shellcheck source=/dev/null
source /opt/kafka/libexec/bitnami-logins.sh
# shellcheck source=/dev/null
source /opt/kafka/libexec/default-passwords.sh
listeners=() controller_listeners=() jaas_sections=''
bitnami_signs="${!KAFKA_CFG_*}${ALLOW_PLAINTEXT_LISTENER-}${KAFKA_KRAFT_CLUSTER_ID-}${KAFKA_CLIENT_USERS-}"
declare -A bitnami=(
  [CLIENT_USERS]='' [CLIENT_PASSWORDS]='' [INTER_BROKER_USER]=user [INTER_BROKER_PASSWORD]=bitnami
  [CONTROLLER_USER]=controller_user [CONTROLLER_PASSWORD]=bitnami [KRAFT_CLUSTER_ID]='' [CERTIFICATE_PASSWORD]=''
  [TLS_TYPE]=JKS [TLS_CLIENT_AUTH]=required [TLS_TRUSTSTORE_FILE]='' [ZOOKEEPER_PROTOCOL]=PLAINTEXT [ZOOKEEPER_USER]=''
  [ZOOKEEPER_PASSWORD]='' [CLIENT_LISTENER_NAME]='' [ENABLE_KRAFT]='' [MOUNTED_CONF_DIR]=/bitnami/kafka/config
)

is_bitnami() { [ -n "$bitnami_signs" ]; }

# Moves the variables into the array, so that kqd does not take them for settings. NAME_FILE names a file with the value.
read_bitnami_variables() {
  local key name file
  for key in "${!bitnami[@]}"; do
    name=KAFKA_$key file=KAFKA_${key}_FILE
    if [ -n "${!file-}" ]; then
      [ -r "${!file}" ] || fail "$file does not name a file that user $UID can read"
      bitnami[$key]=$(tr -d '\r' <"${!file}")
    elif [ -n "${!name-}" ]; then
      bitnami[$key]=${!name}
    fi
    unset "$name" "$file"
  done
  export CLUSTER_ID=${bitnami[KRAFT_CLUSTER_ID]:-${CLUSTER_ID-}}
}

secure_as_bitnami() {
  local name protocols=''
  read_listeners
  for name in "${listeners[@]}" "${controller_listeners[@]}"; do protocols+=" $(protocol_of "$name")"; done
  if [[ $protocols == *SSL* ]]; then bitnami_tls; fi
  if [[ ${bitnami[ZOOKEEPER_PROTOCOL]} == *SSL ]] && ! has_value zookeeper.ssl.client.enable; then
    fail "KAFKA_ZOOKEEPER_PROTOCOL is ${bitnami[ZOOKEEPER_PROTOCOL]} (hint: set KAFKA_CFG_ZOOKEEPER_SSL_CLIENT_ENABLE and" \
      "the stores in KAFKA_CFG_ZOOKEEPER_SSL_*)"
  fi

  for name in {"${bitnami[MOUNTED_CONF_DIR]}",/opt/kafka/config}/kafka_jaas.conf; do
    if [ -f "$name" ]; then default java.security.auth.login.config "$name"; fi
  done
  if [[ $protocols == *SASL_* ]]; then bitnami_sasl; fi
  if [[ ${bitnami[ZOOKEEPER_PROTOCOL]} == SASL* ]]; then add_zookeeper_login; fi
  check_default_passwords
  if [ -n "$jaas_sections" ] && ! has_own_jaas; then override sasl.jaas.sections "$jaas_sections"; fi
}

bitnami_tls() {
  local dir=/opt/kafka/config/certs password=${bitnami[CERTIFICATE_PASSWORD]} name listener
  [ -d "$dir" ] || dir=${bitnami[MOUNTED_CONF_DIR]}/certs
  if [ "${bitnami[TLS_TYPE]^^}" = PEM ] && [ -r "$dir/kafka.keystore.key" ]; then
    default ssl.keystore.type PEM
    default ssl.keystore.key "$(<"$dir/kafka.keystore.key")"
    default ssl.keystore.certificate.chain "$(<"$dir/kafka.keystore.pem")"
    default ssl.truststore.type PEM
    default ssl.truststore.location "${bitnami[TLS_TRUSTSTORE_FILE]:-$dir/kafka.truststore.pem}"
  elif [ -e "$dir/kafka.keystore.jks" ]; then
    default ssl.keystore.location "$dir/kafka.keystore.jks"
    default ssl.truststore.location "${bitnami[TLS_TRUSTSTORE_FILE]:-$dir/kafka.truststore.jks}"
    default ssl.keystore.password "$password"
    default ssl.truststore.password "$password"
  fi
  if [ -n "$password" ]; then default ssl.key.password "$password"; fi
  default ssl.client.auth "${bitnami[TLS_CLIENT_AUTH]}"
  for name in "${!KAFKA_TLS_@}"; do
    [[ $name =~ ^KAFKA_TLS_(.+)_CLIENT_AUTH$ ]] || continue
    listener=${BASH_REMATCH[1]}
    default "listener.name.${listener,,}.ssl.client.auth" "${!name}"
    unset "$name"
  done
}
