# Part of tests/run and .ci/run, which must compile alike to share one build. It is read in the repository's root.
# shellcheck shell=bash
if [ -n "${CI:-}" ]; then
  # What is built only once needs no notes for the next time, and is read by the linter as it is compiled.
  export CARGO_INCREMENTAL=0
  if command -v clippy-driver >/dev/null; then export RUSTC_WORKSPACE_WRAPPER=$PWD/tests/ci-rustc; fi
fi
# Tests that mostly wait for processes run at least four at a time, even on fewer cores.
# shellcheck disable=SC2034 # Both scripts use it.
WAITING_THREADS=${RUST_TEST_THREADS:-$(($(nproc) > 4 ? $(nproc) : 4))}
