#!/usr/bin/env bash
# memory.sh [ROOT]: prints the MiB of memory that a build can use. That is the machine's available memory, or the lowest
# limit of this process's control groups, as in a container. ROOT replaces / for tests.
set -euo pipefail
root=${1:-}

# limits MOUNT GROUP FILE: prints the limit of a control group and those of its ancestors. A container may have only its
# own group, mounted as the root.
limits() {
  local group=$2
  while true; do
    cat "$root$1$group/$3" 2>/dev/null || true
    [ -n "$group" ] || break
    group=${group%/*}
  done
}

all_limits() {
  awk '$1 == "MemAvailable:" { printf "%.0f\n", $2 * 1024 }' "$root/proc/meminfo"
  [ -r "$root/proc/self/cgroup" ] || return 0
  while IFS=: read -r _ controllers group; do
    case ,$controllers, in
      ,,) limits /sys/fs/cgroup "$group" memory.max ;;
      *,memory,*) limits /sys/fs/cgroup/memory "$group" memory.limit_in_bytes ;;
    esac
  done <"$root/proc/self/cgroup"
}

# A group without a limit has the word "max".
all_limits | awk '/^[0-9]+$/ && (lowest == "" || $1 < lowest) { lowest = $1 } END { printf "%d\n", lowest / 1048576 }'
