#!/usr/bin/env bash
# config/release/build.sh [ARCH…]: builds signed release archives that run on glibc 2.17 and later, for this machine's
# architecture and for each ARCH (x86_64, aarch64). It writes them to target/dist, with this machine's kq.
#
# It needs Rust and Python with venv. It installs zig, which has the symbols of old versions of glibc, into target/zig.
# KQ_BUILD_PROFILE   Cargo's profile (default: dist)
set -euo pipefail
cd "$(dirname "$0")/../.."
GLIBC=2.17
# The sum of the peaks of kq's large crates, which are compiled at the same time if that much memory is available.
PARALLEL_MIB=12000
profile=${KQ_BUILD_PROFILE:-dist}
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
own=$(uname -m)
say() { echo "build.sh: $1" >&2; }
fail() { say "$1"; exit "${2:-1}"; }

# This machine's architecture comes first, because its kq packs all archives.
architectures=("$own")
for arch in "$@"; do
  case $arch in
    -h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' config/release/build.sh; exit 0 ;;
    x86_64 | amd64) arch=x86_64 ;;
    aarch64 | arm64) arch=aarch64 ;;
    *) fail "unknown architecture $arch (hint: use x86_64 or aarch64)" 2 ;;
  esac
  [ "$arch" = "$own" ] || architectures+=("$arch")
done

# The processor time, and the longest chain of crates, on idle cores of 2 GHz. Shared cores have taken twice as long.
work_minutes=40 chain_minutes=12
cores=$(nproc)
memory_mib=$(config/release/memory.sh)
if [ "$memory_mib" -ge "$PARALLEL_MIB" ]; then
  # The compiler's allocator may then use huge pages for its heap of several gigabytes.
  export MALLOC_CONF=${MALLOC_CONF-thp:always,metadata_thp:always}
else
  say "$memory_mib MiB of memory are available, so the large crates take turns. With $PARALLEL_MIB MiB, the build is faster"
  export RUSTC_WRAPPER=${RUSTC_WRAPPER:-$PWD/config/release/rustc.sh}
  chain_minutes=28
fi
minutes=$((work_minutes / cores > chain_minutes ? work_minutes / cores : chain_minutes))
minutes=$((minutes * ${#architectures[@]}))
estimate="$minutes to $((minutes * 2)) minutes"
say "a first build takes about $estimate on $cores cores of 2 GHz"

# Cargo is silent while it compiles the last crates, which take half of the time.
report_progress() {
  # The pipe stays empty and closes when the script ends. Only a timeout has a status above 128.
  until read -rt 60 || [ $? -le 128 ]; do
    [ ! -t 2 ] || printf '\r\e[K' >&2
    say "$((SECONDS / 60)) of about $estimate have passed"
  done
}
exec 3> >(report_progress)

for arch in "${architectures[@]}"; do
  triple=$arch-unknown-linux-gnu
  [ -d "$(rustc --print target-libdir --target "$triple")" ] || rustup target add "$triple" ||
    fail "Rust's standard library for $triple is missing (hint: rustup target add $triple)"
done
if ! cmp -s config/release/requirements.txt "$target/zig/requirements.txt"; then
  python3 -m venv --clear "$target/zig" || fail "cannot create a Python environment (hint: install python3-venv)"
  "$target/zig/bin/pip" install --quiet -r config/release/requirements.txt
  cp config/release/requirements.txt "$target/zig"
fi

# Rust's own objcopy knows every architecture.
objcopy() { LD_LIBRARY_PATH=$(rustc --print sysroot)/lib "$(rustc --print target-libdir)/../bin/rust-objcopy" "$@"; }
objcopy --version >/dev/null || fail "Rust's objcopy is missing (hint: install Rust with rustup)"
kq=$target/$own-unknown-linux-gnu/$profile/kq
for arch in "${architectures[@]}"; do
  triple=$arch-unknown-linux-gnu
  # Without -g0, zig compiles debug data for the C libraries.
  PATH=$target/zig/bin:$PATH CFLAGS="-g0 ${CFLAGS:-}" \
    cargo-zigbuild zigbuild --locked --profile "$profile" --target "$triple.$GLIBC" --package kq-cli --features kqd --bins 3>&-
  # kqd keeps its symbols, so that its backtraces name functions.
  objcopy --strip-debug "$target/$triple/$profile/kqd"
  objcopy --strip-all "$target/$triple/$profile/kq"
  "$kq" release pack --binaries "$target/$triple/$profile" --to "$target/dist"
done
install "$kq" "$target/dist/kq"
echo "next: $target/dist/kq install --mirror $target/dist --use" >&2
