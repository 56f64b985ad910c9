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

  build:
    strategy:
      matrix:
        include:
        # Linux binaries need the glibc that they were built with, or a newer one, so they are built on the older Ubuntu.
        - {runner: ubuntu-22.04, target: release}
        - {runner: ubuntu-22.04-arm, target: release}
        - {runner: macos-15, target: dist}
        - {runner: macos-15-intel, target: dist}
        - {runner: windows-2025, target: dist}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v5
      with: {persist-credentials: false}
    - name: Check that the tag is the version
      run: |
        # shellcheck source=/dev/null
        . release/common.sh
        [ "$GITHUB_REF_NAME" = "v${version:?}" ] || fail "The tag must be v$version, as in Cargo.toml."
    - if: runner.os == 'Linux'
      uses: mamba-org/setup-micromamba@v2
    - if: runner.os == 'Windows'
      run: choco install --yes make nasm
    - run: rustup default "$(release/rust-version.sh)"
    - run: make ${{ matrix.target }}
    - uses: actions/upload-artifact@v4
      with:
        name: ${{ matrix.runner }}
        path: dist

  publish:
    needs: [ci, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
      # cosign signs with the identity of this workflow.
      id-token: write
    steps:
    - uses: actions/checkout@v5
      with: {persist-credentials: false}
    - uses: mamba-org/setup-micromamba@v2
    - uses: actions/download-artifact@v5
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
      run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --generate-notes
