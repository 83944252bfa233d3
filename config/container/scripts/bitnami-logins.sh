#!/bin/bash
# Turns Bitnami's variables for users and passwords into JAAS sections and initial SCRAM users.
#
# Bitnami's image falls back to a well-known password for each of its logins. Here a login gets that password only where
# the node cannot do without the login. Each such use is noted with note_password, and default-passwords.sh decides
# whether the node may start with it.
declare -A bitnami
value='' jaas_sections='' listeners=() broker_listeners=() controller_listeners=()
# The logins that all of the brokers' listeners accept.
users=() passwords=()

# Adds to `jaas_sections`.
bitnami_sasl() {
  default sasl.enabled.mechanisms PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
  default sasl.mechanism.inter.broker.protocol PLAIN
  default sasl.mechanism.controller.protocol PLAIN

  add_client_users
  add_inter_broker_login
  add_controller_login
  add_plain_section KafkaServer "$(plain_users)"
  add_scram_users
}

add_client_users() {
  local password
  if [ -z "${bitnami[CLIENT_USERS]}${bitnami[CLIENT_PASSWORDS]}" ] && ! clients_lack_users; then return; fi
  IFS=',; ' read -ra users <<<"${bitnami[CLIENT_USERS]:-user}"
  IFS=',; ' read -ra passwords <<<"${bitnami[CLIENT_PASSWORDS]:-bitnami}"
  [ ${#users[@]} = ${#passwords[@]} ] ||
    fail "KAFKA_CLIENT_USERS has ${#users[@]} entries, but KAFKA_CLIENT_PASSWORDS has ${#passwords[@]} (hint: give each" \
      "user one password, without commas, semicolons or spaces)"
  for password in "${passwords[@]}"; do note_password KAFKA_CLIENT_PASSWORDS "$password"; done
}

# Whether a listener for clients takes passwords, and the settings give it no users.
clients_lack_users() {
  local name mechanisms inter_broker
  if has_own_jaas || has_value sasl.scram.initial.users; then return 1; fi
  inter_broker=$(inter_broker_listener)
  for name in "${broker_listeners[@]}"; do
    has_sasl "$name" || continue
    # Clients have another listener, and the brokers have their own login.
    if [ "$name" = "$inter_broker" ] && [ ${#broker_listeners[@]} -gt 1 ] && is_clustered_broker; then continue; fi
    mechanisms=$(listener_setting "$name" sasl.enabled.mechanisms)
    case $mechanisms in
      *PLAIN*) if needs_login "$name" PLAIN; then return 0; fi ;;
      *SCRAM*) return 0 ;;
    esac
  done
  return 1
}

add_inter_broker_login() {
  local user=${bitnami[INTER_BROKER_USER]} password=${bitnami[INTER_BROKER_PASSWORD]} listener mechanism options i
  listener=$(inter_broker_listener)
  mechanism=$(listener_setting "$listener" sasl.mechanism.inter.broker.protocol)
  if ! is_default_password "$password" && ! is_among "$user" "${users[@]}" && brokers_may_use_sasl; then
    users+=("$user") passwords+=("$password")
  fi
  if ! has_sasl "$listener" || ! is_clustered_broker || ! needs_login "$listener" "$mechanism"; then return; fi

  # A user has one password, and the other brokers expect the one in their list. With SCRAM they expect the stored one,
  # which may have been changed since.
  for i in "${!users[@]}"; do
    if [ "${users[i]}" != "$user" ] || [ "${passwords[i]}" = "$password" ]; then continue; fi
    is_default_password "$password" ||
      warn "the brokers' user $user has another password as a client, which takes precedence (hint: set" \
        "KAFKA_INTER_BROKER_USER to a name of its own)"
    if [ "$mechanism" = PLAIN ]; then password=${passwords[i]}; fi
  done
  if is_default_password "${bitnami[INTER_BROKER_PASSWORD]}"; then note_password KAFKA_INTER_BROKER_PASSWORD "$password"; fi

  # Only this listener accepts a default login of the brokers.
  options=$(jaas_login "$user" "$password")$(plain_users)
  if [ "$mechanism" = PLAIN ] && ! is_among "$user" "${users[@]}"; then options+=$(plain_user "$user" "$password"); fi
  # With ZooKeeper, this can be the listener that has the controller's login.
  [ "$listener" = "$(controller_listener)" ] || add_plain_section "${listener,,}.KafkaServer" "$options"
}

add_controller_login() {
  local user=${bitnami[CONTROLLER_USER]} password=${bitnami[CONTROLLER_PASSWORD]} listener mechanism options=''
  listener=$(controller_listener)
  mechanism=$(listener_setting "$listener" sasl.mechanism.controller.protocol)
  if has_sasl "$listener" && needs_login "$listener" "$mechanism" && { has_quorum || is_among "$listener" "${listeners[@]}"; }; then
    note_password KAFKA_CONTROLLER_PASSWORD "$password"
    options=$(jaas_login "$user" "$password")$(plain_user "$user" "$password")
  elif ! is_default_password "$password"; then
    options=$(plain_user "$user" "$password")
  fi
  # Without a section, the listener would accept the clients' PLAIN logins.
  add_plain_section "${listener,,}.KafkaServer" "$options"
}

add_scram_users() {
  local i mechanism quote entries=''
  has_value sasl.enabled.mechanisms && [[ $value == *SCRAM* ]] || return 0
  for i in "${!users[@]}"; do
    # A cluster that relies on such a user has stored it already.
    if is_default_password "${passwords[i]}" && ! allows_default_passwords; then continue; fi
    if [[ ${passwords[i]} == *\"* ]]; then quote=''; else quote='"'; fi
    for mechanism in SCRAM-SHA-{256,512}; do
      entries+="$mechanism=[name=${users[i]},password=$quote${passwords[i]}$quote];"
    done
  done
  if [ -n "$entries" ]; then default sasl.scram.initial.users "$entries"; fi
}

# Adds to `jaas_sections`. This login has no default.
add_zookeeper_login() {
  local name
  if has_own_jaas || ! has_value zookeeper.connect; then return; fi
  if has_value zookeeper.sasl.client && [ "${value,,}" = false ]; then return; fi
  for name in ZOOKEEPER_{USER,PASSWORD}; do
    [ -n "${bitnami[$name]}" ] ||
      fail "KAFKA_ZOOKEEPER_PROTOCOL is ${bitnami[ZOOKEEPER_PROTOCOL]}, but the login is incomplete (hint: set KAFKA_$name)"
  done
  jaas_sections+="Client { org.apache.zookeeper.server.auth.DigestLoginModule required"
  jaas_sections+=" $(jaas_login "${bitnami[ZOOKEEPER_USER]}" "${bitnami[ZOOKEEPER_PASSWORD]}"); };"
}

controller_listener() { echo "${controller_listeners[0]:-CONTROLLER}"; }

# Whether this node is a broker that may have to log in to others. Even a sole voter can have further brokers.
is_clustered_broker() { [ ${#broker_listeners[@]} != 0 ] && { has_quorum || has_value zookeeper.connect; }; }

# A dedicated controller creates the brokers' SCRAM user without knowing their listeners, so it goes by its first one.
brokers_may_use_sasl() {
  if has_sasl "$(inter_broker_listener)"; then return 0; fi
  ! has_value inter.broker.listener.name && ! has_value security.inter.broker.protocol && has_sasl "${listeners[0]-}"
}

has_own_jaas() {
  has_value java.security.auth.login.config || has_value sasl.jaas.sections || [[ ${KAFKA_OPTS-} == *auth.login.config=* ]]
}

# needs_login LISTENER MECHANISM: whether the mechanism takes a password, and the settings have no JAAS entry for it.
needs_login() {
  [[ $2 == PLAIN || $2 == SCRAM-* ]] && ! has_own_jaas && ! has_value "listener.name.${1,,}.${2,,}.sasl.jaas.config"
}

# add_plain_section NAME OPTIONS
add_plain_section() {
  jaas_sections+="$1 { org.apache.kafka.common.security.plain.PlainLoginModule required $2; };"
}

jaas_quote() { local text=${1//\\/\\\\}; printf '"%s"' "${text//\"/\\\"}"; }

# jaas_login USER PASSWORD: the options with which this node logs in.
jaas_login() { printf 'username=%s password=%s' "$(jaas_quote "$1")" "$(jaas_quote "$2")"; }

# plain_user USER PASSWORD: the option with which this node accepts a login.
plain_user() { printf ' %s=%s' "$(jaas_quote "user_$1")" "$(jaas_quote "$2")"; }

plain_users() {
  local i
  for i in "${!users[@]}"; do plain_user "${users[i]}" "${passwords[i]}"; done
}
