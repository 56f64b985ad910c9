name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
    - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      with: {persist-credentials: false}
    - uses: ./.github/actions/set-up
      with: {builds: lint}
    - run: make lint audit CHECKS="bans licenses sources"

  shards:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
    - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      with: {persist-credentials: false}
    - id: list
      run: echo "names=$(jq -Rnc '[inputs | scan("^\\[([a-z-]+)\\]")[0]]' tests/shards.txt)" >>"$GITHUB_OUTPUT"

  test:
    needs: shards
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(needs.shards.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      SHARD: ${{ matrix.shard }}
      # Ubuntu's own Chromium is a snap.
      CHROMIUM: google-chrome
    steps:
    - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      with:
        # The upgrade test builds the released commit.
        fetch-depth: 0
        persist-credentials: false
    - uses: ./.github/actions/set-up
      with: {builds: test}
    - if: matrix.shard == 'upgrade'
      uses: actions/cache@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
      with:
        path: .cache/released
        key: released-${{ hashFiles('tests/env/released/commit') }}
    # Ubuntu denies capabilities in unprivileged user namespaces.
    - if: matrix.shard == 'gitops'
      run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
    - if: matrix.shard != 'pods'
      run: make test SHARDS="$SHARD"
    # The runner has containerd and runc from Docker's packages, with which Ubuntu's conflict.
    - if: matrix.shard == 'pods'
      run: |
        sudo apt-get update && sudo apt-get install --yes containernetworking-plugins
        sudo --preserve-env env "PATH=$PATH" make test SHARDS=pods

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
    - uses: Swatinem/rust-cache@779680da715d629ac1d338a641029a2f4372abb5 # v2.8.2
    - run: cargo test --locked -p kubectl-redrive -p redrive-plugin -p redrive-direct
    - if: runner.os == 'macOS'
      run: cargo check --locked
