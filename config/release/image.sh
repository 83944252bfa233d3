#!/usr/bin/env bash
# config/release/image.sh [OPTION…] TAG NAME: builds the container image NAME from the programs in the release archive of
# the Git tag TAG, starts it, and waits until its broker is healthy. It pushes nothing.
#
#   config/release/build.sh && config/release/image.sh v0.9.0 kq
#
# --archive FILE   the release archive (default: the one for TAG and this machine that build.sh wrote to target/dist)
# --base IMAGE     a local image of Debian 12 to build on (default: the Containerfile's, from its registry)
# --buildah        use Buildah instead of Docker. It needs root, unshare and ip
set -euo pipefail
repository=$(realpath "$(dirname "$0")/../..")
HEALTH=(kq cluster health --exit-when-healthy --timeout 30s)
fail() { echo "image.sh: $1" >&2; exit "${2:-1}"; }

engine=docker archive='' base='' operands=()
while [ $# -gt 0 ]; do
  case $1 in
    -h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' "$0"; exit 0 ;;
    --archive | --base) [ -n "${2-}" ] || fail "$1 needs a value (hint: image.sh --help)" 2; printf -v "${1#--}" %s "$2"; shift ;;
    --buildah) engine=buildah ;;
    -*) fail "unknown option $1 (hint: image.sh --help)" 2 ;;
    *) operands+=("$1") ;;
  esac
  shift
done
[ ${#operands[@]} = 2 ] || fail "expected a tag and an image name (hint: image.sh --help)" 2
tag=${operands[0]} image=${operands[1]}
command -v "$engine" >/dev/null || fail "$engine is not installed (hint: image.sh --help)"
[ -n "$archive" ] ||
  archive=$(cd "$repository" && realpath -m "${CARGO_TARGET_DIR:-target}/dist/kq-${tag#v}-$(uname -m)-linux.tar.gz")
[ -f "$archive" ] ||
  fail "there is no archive $archive (hint: run config/release/build.sh; the tag must be v and the version in Cargo.toml)"

binaries=$(mktemp -d)
remove_container=(true)
trap 'rm -r "$binaries"; "${remove_container[@]}" >/dev/null' EXIT
tar --extract --gzip --file "$archive" --directory "$binaries" --no-same-owner --same-permissions --strip-components 2 \
  --wildcards '*/bin/kq' '*/bin/kqd' || fail "cannot extract kq and kqd from $archive (hint: use an archive from build.sh)"
version=$("$binaries/kqd" --version) || fail "cannot run the kqd of $archive (hint: use the archive for $(uname -m))"
[ "$tag" = "v${version#kqd }" ] || fail "the tag $tag does not match $version (hint: use the tag v${version#kqd })"

build=(--file "$repository/config/container/Containerfile" --build-context "binaries=$binaries" --tag "$image"
  ${base:+--build-arg "BASE=$base"} "$repository")
unhealthy="the broker in $image did not become healthy (hint: its log is above)"
if [ "$engine" = docker ]; then
  docker build "${build[@]}"
  container=$(docker run --detach --read-only "$image")
  remove_container=(docker rm --force --volumes "$container")
  docker exec "$container" "${HEALTH[@]}" || { docker logs "$container" >&2; fail "$unhealthy"; }
else
  # Only Docker's format keeps the health check.
  buildah build --format docker ${base:+--pull-never} "${build[@]}"
  command=$(buildah inspect --type image --format '{{range .Docker.Config.Cmd}}{{.}} {{end}}' "$image")
  container=$(buildah from --pull-never "$image")
  remove_container=(buildah rm "$container")
  # Buildah cannot detach, and its chroot isolation shares the machine's ports and processes. The namespaces keep the check
  # away from any other broker on port 9092, and end this one afterwards.
  unshare --net --pid --mount-proc --kill-child sh -c 'ip link set lo up && "$@"' sh \
    buildah run --network host "$container" -- sh -c "$command & ${HEALTH[*]}" </dev/null || fail "$unhealthy"
fi
echo "built $image with $version, and its broker is healthy" >&2
