#!/bin/bash
# Decides whether a node may start with Bitnami's default password.
#
# A new node may not. A node with data may, because its clients and the other nodes can depend on that password. However,
# a file in the data directories lists the variables whose default the node has once done without. Those defaults never
# come back, so a variable that goes missing stops the node instead of opening it.
value=''
retired_defaults_file=.no-default-passwords
# The variables whose login has the default password.
default_passwords=()

is_default_password() { [ "$1" = bitnami ]; }

# A node with a new volume needs this to join a cluster that has default passwords.
allows_default_passwords() { [ "${ALLOW_DEFAULT_PASSWORDS-}" = yes ]; }

# note_password VARIABLE PASSWORD: records that the node's settings use this password.
note_password() {
  if is_default_password "$2" && ! is_among "$1" "${default_passwords[@]}"; then default_passwords+=("$1"); fi
}

check_default_passwords() {
  local dirs name
  has_value log.dirs || has_value log.dir
  IFS=, read -ra dirs <<<"${value//, /,}"
  if has_value metadata.log.dir; then dirs+=("$value"); fi

  allows_default_passwords || refuse_default_passwords "${dirs[@]}"
  for name in "${default_passwords[@]}"; do
    warn "anyone can log in with Bitnami's default password (hint: set $name, as \"SASL users\" in docs/containers.md describes)"
  done
  retire_unused_defaults "${dirs[@]}"
}

# refuse_default_passwords DIRECTORY…
refuse_default_passwords() {
  local reason="a new node, and $1 has no data" refused=("${default_passwords[@]}") name dir
  if has_data "$@"; then
    refused=()
    for name in "${default_passwords[@]}"; do
      for dir; do
        is_retired "$name" "$dir" || continue
        reason="a node that has run without it, as $dir/$retired_defaults_file records"
        refused+=("$name")
        break
      done
    done
  fi
  [ ${#refused[@]} != 0 ] || return 0

  local names=${refused[*]}
  fail "Bitnami's default password is refused for $reason (hint: set your own in ${names// / and }; only if this node" \
    "must join a cluster that has the default, set ALLOW_DEFAULT_PASSWORDS=yes)"
}

# retire_unused_defaults DIRECTORY…: errors are ignored, because kqd reports a directory that it cannot write to.
retire_unused_defaults() (
  umask 027
  if [[ $1 == /* ]] && ! has_data "$@"; then mkdir -p "$1" || true; fi
  for dir; do
    for name in KAFKA_{CLIENT_PASSWORDS,INTER_BROKER_PASSWORD,CONTROLLER_PASSWORD}; do
      if is_among "$name" "${default_passwords[@]}" || is_retired "$name" "$dir"; then continue; fi
      echo "$name" >>"$dir/$retired_defaults_file" || true
    done
  done
) 2>/dev/null

# is_retired VARIABLE DIRECTORY
is_retired() { [ -r "$2/$retired_defaults_file" ] && [[ $(<"$2/$retired_defaults_file") == *"$1"* ]]; }

# has_data DIRECTORY…: whether kqd has run in one of them. Formatting alone writes meta.properties too.
has_data() {
  local dir path
  for dir; do
    [ -e "$dir/meta.properties" ] || continue
    for path in "$dir"/{.kq_trusted,.kafka_cleanshutdown,*-checkpoint,*-[0-9]*/}; do
      if [ -e "$path" ]; then return 0; fi
    done
  done
  return 1
}
