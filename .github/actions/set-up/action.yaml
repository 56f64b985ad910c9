name: Set up
description: Installs the demo's tools, and restores the builds and downloads of earlier runs.
inputs:
  builds:
    description: Jobs with the same value share their compiled dependencies.
    required: true
runs:
  using: composite
  steps:
  - uses: actions/setup-java@dded0888837ed1f317902acf8a20df0ad188d165 # v5.0.0
    with: {distribution: temurin, java-version: 25, cache: maven}
  - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
  - name: Use the compiler of the Dockerfile
    run: rustup default "$(release/rust-version.sh)" && rustup component add clippy rustfmt
    shell: bash
  - uses: Swatinem/rust-cache@779680da715d629ac1d338a641029a2f4372abb5 # v2.8.2
    with:
      shared-key: ${{ inputs.builds }}
      cache-on-failure: true
