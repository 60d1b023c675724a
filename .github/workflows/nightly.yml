# Runs the sanitizers, the fuzzers and fresh seeds. tests/parts.txt describes each part.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        part: [asan, asan_sim, asan_seeds, tsan, fuzz, worlds, lives]
    container:
      image: python:3.15-bookworm # Debian with git, and Python 3.15 beside Debian's own
      options: --init --privileged # the tests mount file systems in namespaces
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: ./check --long ${{ matrix.part }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.part }}
          path: |
            build/parts/
            build/fuzz/crash-*
            build/fuzz/leak-*
            build/fuzz/oom-*
            build/fuzz/timeout-*
