name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

env:
  REGISTRY: ghcr.io
  REPOSITORY: ${{ github.repository }}

defaults:
  run: {shell: bash}

jobs:
  ci:
    uses: ./.github/workflows/ci.yaml

  linux:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # The binaries need this image's glibc or a newer one, whichever runner builds them. It is the Dockerfile's BUILD_IMAGE.
    container: docker.io/library/rust:1.100.1-bookworm
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      with: {persist-credentials: false}
    - name: Check that the tag is the version
      run: |
        # shellcheck source=/dev/null
        . release/common.sh
        [ "$GITHUB_REF_NAME" = "v${version:?}" ] || fail "The tag must be v$version, as in Cargo.toml."
    - name: Update the libraries and certificates that the image takes from here
      run: apt-get update && apt-get upgrade --yes
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
    - run: make release
    - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
      with:
        name: ${{ matrix.runner }}
        path: dist

  plugin:
    strategy:
      matrix:
        runner: [macos-15, macos-15-intel, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      with: {persist-credentials: false}
    - if: runner.os == 'Windows'
      run: choco install --yes make nasm
    - run: rustup default "$(release/rust-version.sh)"
    - run: make dist
    - name: Run the packaged plugin
      run: mkdir unpacked && tar -C unpacked -xzf dist/kubectl-redrive_*.tar.gz && unpacked/kubectl-redrive --help
    - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
      with:
        name: ${{ matrix.runner }}
        path: dist

  # Installs the very files that are published, and finishes a replay with them.
  test-files:
    needs: linux
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      with: {persist-credentials: false}
    - uses: actions/setup-java@dded0888837ed1f317902acf8a20df0ad188d165 # v5.0.0
      with: {distribution: temurin, java-version: 25}
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
    - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
      with:
        name: ${{ matrix.runner }}
        path: dist
    - run: sudo apt-get update && sudo apt-get install --yes containernetworking-plugins
    - run: rustup default "$(release/rust-version.sh)"
    - run: sudo --preserve-env env "PATH=$PATH" "REDRIVE_DIST=$PWD/dist" make test-pods PODS=dist

  publish:
    needs: [ci, plugin, test-files]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
      # cosign signs with the identity of this workflow.
      id-token: write
    steps:
    - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      with: {persist-credentials: false}
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
    - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
      with: {path: builds}
    - name: Merge the builds
      # Several builds have the same chart and install.yaml, so they are copied one at a time.
      run: mkdir dist && for build in builds/*; do cp "$build"/* dist; done
    - name: Log in to the registry
      env:
        TOKEN: ${{ github.token }}
      run: docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
    - run: make publish SIGN=1
    - name: Create the GitHub release
      env:
        GH_TOKEN: ${{ github.token }}
        IS_PRERELEASE: ${{ contains(github.ref_name, '-') }}
      run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --generate-notes --prerelease="$IS_PRERELEASE"
