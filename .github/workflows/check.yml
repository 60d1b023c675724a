# Tests every change, and prepares a release for a tag. CONTRIBUTING.md has the steps of a release.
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
      image: python:3.15-${{ matrix.debian }} # Debian with git, and Python 3.15 beside Debian's own
      options: --init --privileged # the tests and the build roots mount file systems in namespaces
    env: # the checkout belongs to another user than the container's root
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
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

  image:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build the container image
        run: docker build --pull --file docker/Dockerfile --tag knarr .
      - name: Start the container image
        run: python3 docker/harness/single.py knarr

  # Only this job may write, and only the two steps that upload get its token.
  release:
    if: github.ref_type == 'tag'
    needs: [check, image]
    runs-on: ubuntu-latest
    permissions:
      contents: write # the draft release
      packages: write # the container image
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          path: build
      - name: Collect the packages for both versions of Debian, and one copy of the other files
        run: |
          mkdir dist
          cp build/knarr-bookworm/knarr* build/knarr-trixie/*.deb dist
          cd dist
          if [ ! -f "knarr-${GITHUB_REF_NAME#v}.tar.gz" ]; then
            echo "::error::The tag must be v and the version in CMakeLists.txt"
            exit 1
          fi
          sha256sum knarr* >SHA256SUMS
      - name: Attach the files to a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          tag=$GITHUB_REF_NAME
          gh release view "$tag" >/dev/null 2>&1 || # a repeated job finds its draft
            gh release create "$tag" --draft --verify-tag --title "knarr ${tag#v}" \
              --notes "See [the changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$tag/CHANGELOG.md)."
          if [ "$(gh release view "$tag" --json isDraft --jq .isDraft)" != true ]; then
            echo "::error::$tag is published already, so its files must stay as they are"
            exit 1
          fi
          gh release upload "$tag" --clobber dist/*
      - name: Build the container image
        run: docker build --pull --file docker/Dockerfile --tag knarr .
      - name: Start the container image
        run: python3 docker/harness/single.py knarr
      - name: Push the container image
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          TOKEN: ${{ github.token }}
        run: |
          image=${REGISTRY:?set this variable of the repository, as CONTRIBUTING.md says}/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker tag knarr "$image"
          docker push "$image"
