# For a tag vVERSION: the packages, the image and their checksums, in a draft of a release.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
      - name: The tag names the workspace's version
        run: grep --fixed-strings --line-regexp "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml

  test:
    needs: version
    uses: ./.github/workflows/test.yml

  packages:
    needs: version
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 240
    # The packages need the C library of the system that builds them, or a later one.
    container:
      image: rust:bookworm
      options: --privileged --init --ulimit memlock=-1
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: scripts/soak package
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.runner }}
          path: target/dist/corelog*
          if-no-files-found: error

  image:
    needs: packages
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: packages-${{ matrix.runner }}
          path: target/dist
      - name: Build the image from the tarball
        run: |
          version=${GITHUB_REF_NAME#v}
          name=corelog-$version-linux-$(uname -m)
          docker build --tag "corelog:$version" --build-arg "PACKAGE=target/dist/$name.tar.gz" .
          docker run --rm "corelog:$version" --version
          docker save "corelog:$version" | gzip >"$name-image.tar.gz"
        shell: bash
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.runner }}
          path: corelog-*-image.tar.gz
          if-no-files-found: error

  draft:
    needs: [test, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - run: sha256sum corelog* >SHA256SUMS
      - run: >-
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag
          --title "Corelog ${GITHUB_REF_NAME#v}" --notes "See CHANGELOG.md." corelog* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
