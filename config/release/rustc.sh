#!/usr/bin/env bash
# The compiler of build.sh on a machine with little memory, called as `rustc.sh RUSTC ARGUMENT…`. Cargo starts a crate as
# soon as the compiler reports the metadata of its dependencies. Without that report, kq's own large crates take turns,
# which halves the peak of memory.
arguments=("$@")
case ${CARGO_PKG_NAME:-} in
  kq | kq-* | kqd) arguments=("${@/,artifacts/}") ;;
esac
exec "${arguments[@]}"
