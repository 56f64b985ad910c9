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
    - uses: actions/checkout@v5
      with:
        # The compatibility tests build the released commit.
        fetch-depth: 0
        persist-credentials: false
    - uses: actions/setup-java@v5
      with: {distribution: temurin, java-version: 17}
    - uses: mamba-org/setup-micromamba@v2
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
    - uses: actions/checkout@v5
      with: {persist-credentials: false}
    - run: rustup default "$(release/rust-version.sh)"
    - run: cargo test --locked -p kubectl-redrive
