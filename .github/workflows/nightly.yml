name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly

jobs:
  # All tiers of the tests, and the reference drills. They need the same runner as the job `all` in ci.yml.
  long:
    strategy:
      fail-fast: false
      max-parallel: 1
      matrix:
        tier: [all, long, reference]
    if: vars.CI_RUNNER != ''
    runs-on: ${{ vars.CI_RUNNER }}
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cargo/registry
            ~/.cargo/git
            ~/go/pkg/mod
            ~/.cache/go-build
            ~/.cache/firedrill-ci
          key: all-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('Cargo.lock', '**/go.sum') }}
          restore-keys: all-${{ runner.os }}-${{ runner.arch }}-
      - run: .ci/run ${{ matrix.tier }}
