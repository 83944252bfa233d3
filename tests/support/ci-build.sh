# Part of tests/run and .ci/run, which must compile alike to share one build. It is read in the repository's root.
# shellcheck shell=bash
# CI builds everything once, so the linter reads the code as it is compiled.
if [ -n "${CI:-}" ] && command -v clippy-driver >/dev/null; then export RUSTC_WORKSPACE_WRAPPER=$PWD/tests/ci-rustc; fi
# Tests that mostly wait for processes run at least four at a time, even on fewer cores.
# shellcheck disable=SC2034 # Both scripts use it.
WAITING_THREADS=${RUST_TEST_THREADS:-$(($(nproc) > 4 ? $(nproc) : 4))}
