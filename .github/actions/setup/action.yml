name: Set up
description: Install the locked Python, the Python packages, and the system packages and vectors of a test suite.
inputs:
  suite:
    description: The test suite.
    required: true
  vectors:
    description: The URL of a git repository with the files that tests/vectors/__init__.py lists.
runs:
  using: composite
  steps:
    - shell: bash
      env:
        SUITE: ${{ inputs.suite }}
      run: |
        make install PYTHON="$(python3 -m cluster.bootstrap --locked)"
        sudo .venv/bin/python -B -m tests.packages "$SUITE"
    - shell: bash
      env:
        VECTORS: ${{ inputs.vectors }}
      run: |
        if [ -z "$VECTORS" ]; then
          echo "::warning::The standards' test vectors are left out: see tests/vectors/__init__.py"
        else
          git clone --quiet --depth 1 -- "$VECTORS" "$RUNNER_TEMP/vectors"
          echo "VERTEX_VECTORS=$RUNNER_TEMP/vectors" >> "$GITHUB_ENV"
        fi
