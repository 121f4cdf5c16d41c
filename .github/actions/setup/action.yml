name: Set up
description: What the scripts cannot install from Debian 12, whose Go and Node are too old.
runs:
  using: composite
  steps:
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE" && rustup toolchain install
      shell: bash
    - uses: actions/setup-go@v5
      with:
        go-version-file: tests/clients/go/go.mod
        cache: false
    - uses: actions/setup-node@v4
      with:
        node-version: 20
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
