name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch: # a rehearsal, which builds and tests but creates no release

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    container: node:22-bookworm
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # the versions of the Linux packages count the commits
      # The checkout belongs to the runner's user, but the container runs as root.
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      # The tag determines the versions in the file names. It is never pushed.
      - name: Tag the checkout for a rehearsal
        if: github.event_name == 'workflow_dispatch'
        run: git tag --force "v$(cat VERSION)"
      - name: Check that the tag matches the file VERSION
        if: github.event_name == 'push'
        run: test "$(sh script/version.sh)" = "$GITHUB_REF_NAME"
      - uses: actions/setup-go@v6
        with: {go-version: "1.26", check-latest: true, cache: false}
      - run: apt-get update && apt-get install --yes python3-pip python3-setuptools python3-wheel
      - run: make vulncheck
      - run: make release packages
      - name: Check that neither client was skipped
        run: ls "dist/holdfast_lock-$(cat VERSION)-py3-none-any.whl" "dist/holdfast-client-$(cat VERSION).tgz"
      - uses: actions/upload-artifact@v4
        with: {name: dist, path: dist, if-no-files-found: error}

  test:
    strategy:
      fail-fast: false
      matrix:
        target: [test-all, test-upgrade]
    runs-on: ubuntu-latest
    # The tests install Debian packages, mount file systems and create network namespaces.
    container:
      image: node:22-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # test-upgrade builds the previous release
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE/.git" # a test clones it
      - name: Tag the checkout for a rehearsal
        if: github.event_name == 'workflow_dispatch'
        run: git tag --force "v$(cat VERSION)"
      - uses: actions/setup-go@v6
        with: {go-version: "1.26", check-latest: true}
      - run: make ${{ matrix.target }}
        env: {HOLDFAST_TEST_ALL: 1} # a missing program fails a test instead of skipping it

  # Only this job may write to the repository, so it runs none of the project's dependencies.
  draft:
    if: github.event_name == 'push'
    needs: [build, test]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with: {name: dist, path: dist}
      - run: sha256sum --check SHA256SUMS
        working-directory: dist
      - run: >-
          gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --title "Holdfast $GITHUB_REF_NAME"
          --notes "See the [release notes]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/docs/release-notes.md)."
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
