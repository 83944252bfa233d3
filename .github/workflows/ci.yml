# Runs the gate. A tag vVERSION then publishes the release archives and the image, for x86-64 and arm64.
# Steps that do not need GitHub belong in the scripts in config/release, which the soak runs.
name: CI
on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # tests/run installs Debian's packages, and its test hosts need namespaces.
    container:
      image: docker.io/library/rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      # The container runs as root in a checkout that the runner's user owns, and the gate reads releases from its history.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      - run: .ci/run

  build:
    if: github.ref_type == 'tag'
    needs: test
    strategy:
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04}
          - {arch: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Build the archive
        env:
          KQ_RELEASE_KEY: ${{ secrets.KQ_RELEASE_KEY }}
          KQ_CONFIG_HOME: ${{ runner.temp }}/keys
        run: |
          [ -n "$KQ_RELEASE_KEY" ] || { echo "::error::Set the secret KQ_RELEASE_KEY to the content of release.key"; exit 1; }
          (umask 077 && mkdir "$KQ_CONFIG_HOME" && echo "$KQ_RELEASE_KEY" >"$KQ_CONFIG_HOME/release.key")
          config/release/build.sh
      - name: Build and try the image
        run: config/release/image.sh "$GITHUB_REF_NAME" kq
      - uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.arch }}
          path: target/dist/*.tar.gz
          if-no-files-found: error
      - name: Push the image
        env:
          ARCH: ${{ matrix.arch }}
          TOKEN: ${{ github.token }}
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}-$ARCH
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker tag kq "$image"
          docker push "$image"

  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: release-*
          merge-multiple: true
      - name: Join the images
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
      - name: Create the release
        run: |
          sha256sum -- *.tar.gz >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes SHA256SUMS ./*.tar.gz
