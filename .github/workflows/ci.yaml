name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      # This job has the time to run everything.
      REDRIVE_CI_MINUTES: 180
    steps:
    - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      with:
        # The compatibility tests build the released commit.
        fetch-depth: 0
        persist-credentials: false
    - uses: actions/setup-java@dded0888837ed1f317902acf8a20df0ad188d165 # v5.0.0
      with: {distribution: temurin, java-version: 17}
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
    - name: Use the compiler of the Dockerfile
      run: rustup default "$(release/rust-version.sh)" && rustup component add clippy rustfmt
    - name: Run every check
      # The tests with real pods need root.
      run: |
        git config --global --add safe.directory "$PWD"
        sudo --preserve-env env "PATH=$PATH" .ci/run

  plugin:
    strategy:
      matrix:
        runner: [macos-15, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    defaults:
      run: {shell: bash}
    steps:
    - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      with: {persist-credentials: false}
    - run: rustup default "$(release/rust-version.sh)"
    - run: cargo test --locked -p kubectl-redrive
