# `quick` for each push. The rest for main, pull requests and releases, and once a week.
name: Test

on:
  push:
    branches: ["**"]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.ref != 'refs/heads/main' }}

# As root on Debian, the scripts install what they need. Docker's default profile denies io_uring,
# mounts and network namespaces, so the containers are privileged.
jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: rust:bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install
      - run: scripts/test quick

  parts:
    if: github.event_name != 'push' || github.ref == 'refs/heads/main' || github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        name: List the parts, which scripts/test names when it refuses an unknown one
        run: |
          refusal=$(scripts/test unknown 2>&1) || true
          names=$(sed -n 's/.*the parts are //p' <<<"$refusal")
          test -n "$names"
          echo "names=$(jq -cR '[scan("[^ ]+")]' <<<"$names")" >>"$GITHUB_OUTPUT"

  test:
    needs: parts
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    container:
      image: rust:bookworm
      options: --privileged --init --ulimit memlock=-1
    steps:
      - uses: actions/checkout@v4
        with:
          # Lint skips itself without the history, and tests build earlier commits.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: scripts/test "$PART"
        env:
          PART: ${{ matrix.part }}

  fuzz:
    needs: parts
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: rust:bookworm
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install
      - run: scripts/fuzz 10

  advisories:
    needs: parts
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: rust:bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: scripts/lint advisories
