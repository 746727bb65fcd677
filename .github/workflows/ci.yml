name: CI

on:
  push:
    branches: ["**"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # Checks that need neither Docker nor Kubernetes.
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # A fixed version, because each new one has new warnings.
      - name: Install Rust
        run: |
          rustup toolchain install 1.100.1 --profile minimal --component clippy,rustfmt
          rustup default 1.100.1
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cargo/registry
            ~/.cargo/git
          key: checks-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('Cargo.lock') }}
      - run: cargo fmt --all --check
      - run: cargo clippy --locked --all-targets -- --deny warnings
      - run: cargo test --locked --lib --test tidy
        env:
          PROPTEST_RNG_SEED: 1
      - run: make drill

  # The pipeline with its own Docker engine and Kubernetes cluster. The cluster needs cgroup v1 and Debian
  # packages, which GitHub-hosted runners lack: set the variable CI_RUNNER to the label of a runner that has both. Pull
  # requests from forks do not run there, because their code would run as root.
  all:
    if: >-
      vars.CI_RUNNER != '' &&
      (github.event_name == 'push' || github.event.pull_request.head.repo.full_name == github.repository)
    runs-on: ${{ vars.CI_RUNNER }}
    timeout-minutes: 240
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
      - run: .ci/run
