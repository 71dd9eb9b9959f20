name: Merge

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: merge-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade test checks out the last release
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          suite: check
          vectors: ${{ vars.VECTORS_REPOSITORY }}
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs
          path: /tmp/vertex-logs-*
