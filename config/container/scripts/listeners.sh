#!/bin/bash
# Derives the listeners' names, protocols and roles from the settings, as kqd does. All names are in upper case.
value=''

# Fills `listeners` with all of this node's listeners, `controller_listeners` with controller.listener.names, and
# `broker_listeners` with the listeners that are not for controllers.
read_listeners() {
  local name
  has_value listeners || has_value advertised.listeners || true
  IFS=', ' read -ra listeners <<<"${value^^}"
  listeners=("${listeners[@]%%:*}")

  if ! has_value controller.listener.names && has_quorum; then value=CONTROLLER; fi
  IFS=', ' read -ra controller_listeners <<<"${value^^}"

  broker_listeners=()
  for name in "${listeners[@]}"; do
    is_among "$name" "${controller_listeners[@]}" || broker_listeners+=("$name")
  done
}

# is_among WORD WORD…
is_among() { [[ " ${*:2} " == *" $1 "* ]]; }

# protocol_of LISTENER
protocol_of() {
  is_set listener.security.protocol.map || true
  local map=,${value//[[:space:]]/},
  if [[ ${map^^} =~ ,"$1":([A-Z_]+), ]]; then echo "${BASH_REMATCH[1]}"; else echo "$1"; fi
}

# has_sasl LISTENER
has_sasl() { [[ $(protocol_of "$1") == SASL_* ]]; }

# listener_setting LISTENER KEY: prints the listener's own value of a setting, or else the node's, in upper case.
listener_setting() {
  has_value "listener.name.${1,,}.$2" || has_value "$2" || true
  echo "${value^^}"
}

# Prints the name of the inter-broker listener. A dedicated controller has none, and prints what the settings name.
inter_broker_listener() {
  local protocol=PLAINTEXT name
  if has_value inter.broker.listener.name; then echo "${value^^}"; return; fi
  if has_value security.inter.broker.protocol; then protocol=${value^^}; fi

  if ! is_among "$protocol" "${broker_listeners[@]}"; then
    for name in "${broker_listeners[@]}"; do
      if [[ $protocol == PLAINTEXT || $(protocol_of "$name") == "$protocol" ]]; then echo "$name"; return; fi
    done
  fi
  echo "$protocol"
}
