#!/usr/bin/env bash
# check.sh COMMIT CARGO-SEMVER-CHECKS: checks that code written against the crates of a release still compiles.
# The tool gets finished descriptions, because it would compile all dependencies twice more for each crate.
set -euo pipefail
cd "$(dirname "$0")/../.."
CRATES=(kq kq_registry kqd)
commit=$1 checker=$2
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR RUSTDOC=$PWD/tests/semver/rustdoc
unset RUSTC_WORKSPACE_WRAPPER
released=$KQ_CACHE/api-$commit-$(rustc --version | cut -d' ' -f2)

describe() {
  rm -f "$CARGO_TARGET_DIR"/doc/*.json "$CARGO_TARGET_DIR"/doc/kq*/index.html
  cargo doc --quiet --locked --profile ci --no-deps --lib --package={kq,kq-registry,kqd}
}

if [ ! -d "$released" ]; then
  git cat-file -e "$commit^{commit}" || { echo "commit $commit is not in this clone (hint: git fetch --unshallow)" >&2; exit 1; }
  source=$(mktemp -d -p "$KQ_CACHE")
  trap 'rm -rf "$source"' EXIT
  git archive "$commit" | tar -x -C "$source"
  (cd "$source" && describe)
  mkdir "$source/api"
  mv "$CARGO_TARGET_DIR"/doc/*.json "$source/api"
  mv -T "$source/api" "$released"
fi
describe
status=0
for crate in "${CRATES[@]}"; do
  echo "-- $crate"
  # By their versions alone, 0.4.0 would be allowed to break 0.3.0.
  "$checker" semver-checks --release-type minor --baseline-rustdoc "$released/$crate.json" \
    --current-rustdoc "$CARGO_TARGET_DIR/doc/$crate.json" || status=1
done
exit $status
