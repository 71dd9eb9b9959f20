name: Set up
description: Install the locked Python, the Python packages, and the system packages of a test suite.
inputs:
  suite:
    description: The test suite.
    required: true
runs:
  using: composite
  steps:
    - shell: bash
      env:
        SUITE: ${{ inputs.suite }}
      run: |
        make install PYTHON="$(python3 -m cluster.bootstrap --locked)"
        sudo .venv/bin/python -B -m tests.packages "$SUITE"
