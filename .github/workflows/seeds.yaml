name: Simulation

on:
  schedule:
  - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
    - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      with: {persist-credentials: false}
    - uses: ./.github/actions/set-up
      with: {builds: optimized}
    # This names only the tests that need servers or tools, so that a new workload runs without being listed.
    - name: Run 2,000 new seeds of each workload
      run: |
        first=$((2000 * GITHUB_RUN_NUMBER))
        REDRIVE_SEEDS=$first..$((first + 2000)) cargo test --release --test simulation -- --skip busy:: --skip conformance:: --skip schemas::
