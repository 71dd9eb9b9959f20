name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  VERTEX_CI: "1" # makes skipped tests fail

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          suites=$(python3 -m tests.suites | jq --raw-input --null-input --compact-output '["check", inputs] - ["whole-api"]')
          echo "suites=$suites" >> "$GITHUB_OUTPUT"

  suite:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests check out earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          suite: ${{ matrix.suite }}
          vectors: ${{ vars.VECTORS_REPOSITORY }}
      - name: Run the suite. Only root can create the network namespaces of `network`
        run: |
          if [ "$SUITES" = network ]; then
            trap 'sudo chown -R "$USER" . /tmp/vertex-logs-* 2>/dev/null || true' EXIT
            sudo --preserve-env env "PATH=$PATH" make check-long
          else
            make check-long
          fi
        env:
          SUITES: ${{ matrix.suite }}
      - if: matrix.suite == 'check'
        name: Require the standards' test vectors
        run: test -d "$VERTEX_VECTORS"
      - uses: actions/upload-artifact@v6
        with:
          name: responses-${{ matrix.suite }}
          path: .pytest_cache/d/responses
          include-hidden-files: true
          if-no-files-found: ignore
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs-${{ matrix.suite }}
          path: /tmp/vertex-logs-*

  whole-api:
    needs: suite
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          pattern: responses-*
          path: .pytest_cache/d/responses
          merge-multiple: true
      - run: make check-long SUITES=whole-api

  make:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: advisories, python: "3.12" }
          - { target: docs, python: "3.12" }
          - { target: package-test, python: "3.12" }
          - { target: test, python: "3.11" }
          - { target: test, python: "3.13" }
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - run: make ${{ matrix.target }}
