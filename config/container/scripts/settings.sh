#!/bin/bash
# Reads and sets broker settings in the places where `kqd --env` looks for them. The other scripts source this file.

fail() { printf 'kqd: %s\n' "$*" >&2; exit 2; }
warn() { printf 'kqd: warning: %s\n' "$*" >&2; }

config_file=''
for candidate in /mnt/shared/config "${KAFKA_MOUNTED_CONF_DIR:-/bitnami/kafka/config}" /opt/kafka/config; do
  if [ -f "$candidate/server.properties" ]; then config_file=$candidate/server.properties; break; fi
done

# The first line of each entry is enough for the settings that these scripts read.
declare -A file_settings=()
if [ -n "$config_file" ]; then
  [ -r "$config_file" ] || fail "user $UID cannot read $config_file (hint: make it readable for that user)"
  # These entries are ASCII, so it is enough to drop the other bytes of UTF-16 and a byte order mark.
  while IFS= read -r line || [ -n "$line" ]; do
    if [[ $line =~ ^[[:space:]]*([a-z][a-z0-9._-]*)([[:space:]]*[=:]|[[:space:]]|$)[[:space:]]*(.*[^[:space:]])? ]]; then
      file_settings[${BASH_REMATCH[1]}]=${BASH_REMATCH[3]}
    fi
  done < <(LC_ALL=C sed -E 's/\x00//g; 1s/^[\x80-\xff]+//; s/\r/\n/g' "$config_file")
fi

# variable_suffix KEY: leaves the name of the setting's variable, without its prefix, in $suffix.
variable_suffix() {
  suffix=${1^^}
  suffix=${suffix//_/__}
  suffix=${suffix//-/___}
  suffix=${suffix//./_}
}

# is_set KEY: whether a variable or the file has the setting. Leaves its value in $value.
is_set() {
  local suffix name
  variable_suffix "$1"
  for name in {KAFKA_CFG_,KAFKA_}"$suffix"; do
    if [ -v "$name" ]; then value=${!name}; return 0; fi
  done
  value=${file_settings[$1]-}
  [ -n "${file_settings[$1]+set}" ]
}

# has_value KEY: like is_set, but false for an empty value.
has_value() { is_set "$1" && [ -n "$value" ]; }

# override KEY VALUE
override() {
  local suffix
  variable_suffix "$1"
  unset "KAFKA_CFG_$suffix"
  export "KAFKA_$suffix=$2"
}

# default KEY VALUE: sets the setting, unless it has a value.
default() { has_value "$1" || override "$1" "$2"; }
