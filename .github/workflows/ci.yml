name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  # Each push to main checks its own commits, so only the runs of a pull request replace each other.
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

jobs:
  ci:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: ci, command: .ci/run, logs: build/ci}
          # The sanitizers' tests run under setarch -R, which Docker's default seccomp profile refuses.
          - {name: asan, command: tools/check asan, logs: build/check, options: --security-opt seccomp=unconfined}
          - {name: tsan, command: tools/check tsan, logs: build/check, options: --security-opt seccomp=unconfined}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: debian:12
      # Tests kill processes, whose children need an init process to reap them.
      options: --init ${{ matrix.options }}
    env:
      CCACHE_DIR: /var/cache/ccache
      CCACHE_MAXSIZE: 2G
    steps:
      - name: Install git
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git zstd
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      # tools/setup gets GCC 16, CMake 4.4 and Node.js 26 with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/checkout@v4
        with:
          # tools/dev/changed reads the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/cache@v4
        with:
          path: ${{ env.CCACHE_DIR }}
          key: ccache-${{ matrix.name }}-${{ github.sha }}
          restore-keys: ccache-${{ matrix.name }}-
      - name: Run the checks
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
        run: |
          # After a first or a forced push, the previous commit is not in the history.
          if git cat-file -e "$BASE" 2>/dev/null; then export GRID_BASE="$BASE"; fi
          ${{ matrix.command }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-${{ matrix.name }}
          path: ${{ matrix.logs }}
