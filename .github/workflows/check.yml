# Tests every change, and builds the files of a release for a tag. CONTRIBUTING.md has the steps of a release.
name: check
on: [push, pull_request]
permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        debian: [bookworm, trixie]
    container:
      image: buildpack-deps:${{ matrix.debian }}-scm # Debian with git
      options: --init --privileged # the tests and the build for arm64 mount file systems in namespaces
    env: # the checkout belongs to another user than the container's root
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v5
      - run: ./check
      - if: github.ref_type == 'tag'
        run: packaging/release
        env:
          DEBFULLNAME: ${{ github.repository_owner }}
          DEBEMAIL: ${{ github.repository_owner }}@users.noreply.github.com
      - if: github.ref_type == 'tag'
        uses: actions/upload-artifact@v4
        with:
          name: knarr-${{ matrix.debian }}
          path: dist/
