name: test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      options:
        description: Options of e2e/test.sh
        type: string

permissions:
  contents: read

concurrency:
  group: test-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  source:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7.0.1
      # Without a name, rustup installs the release and the components of rust-toolchain.toml.
      - run: rustup toolchain install
      - uses: actions/setup-python@v7.0.0
      - run: cargo fmt --all --check
      - run: cargo clippy --locked --workspace --all-targets -- -D warnings
      - run: cargo doc --locked --no-deps
        env:
          RUSTDOCFLAGS: -D warnings
      # This needs the database of advisories, which e2e/test.sh cannot reach on every machine.
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories
      # .ci/run makes no release build.
      - run: sudo env "HOME=$HOME" "PATH=$PATH" CI=true ./e2e/test.sh --only release-binary

  # Real Kafka and Kubernetes. The cases in pods need root and micromamba. With CI=true, a skipped case fails the run.
  clusters:
    runs-on: ubuntu-24.04
    # A hosted runner ends a job after six hours, and the whole matrix takes longer.
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(inputs.options && '[0, 1, 2, 3, 4, 5]' || '[0]') }}
    timeout-minutes: ${{ inputs.options && 360 || 150 }}
    steps:
      # A runner is only sure to have 14 GB free. The builds need more, and the drain of a broker keeps a tenth of the disk free.
      - name: Remove the runner's SDKs for Android, .NET and Haskell
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
      - uses: actions/checkout@v7.0.1
        with:
          # The case of the upgrade builds the last release from its commit.
          fetch-depth: 0
      - run: rustup toolchain install
      - uses: actions/setup-go@v7.0.0
        with:
          go-version-file: e2e/kubernetes/module/go.mod
          cache: false
      - uses: actions/setup-python@v7.0.0
      - name: Select a compiler for C23
        run: sudo update-alternatives --install /usr/bin/cc cc /usr/bin/gcc-14 100
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Kafka's releases, the programs of Kubernetes, and compiled crates.
      - uses: actions/cache@v5.0.5
        with:
          path: ~/.cache/kraftlet
          key: kraftlet-${{ hashFiles('Cargo.lock', 'rust-toolchain.toml', 'e2e/kubernetes/*/go.sum', 'e2e/java/pom.xml') }}
          restore-keys: kraftlet-
      - run: sudo modprobe br_netfilter
      - if: ${{ !inputs.options }}
        run: sudo env "HOME=$HOME" "PATH=$PATH" CI=true CARGO_INCREMENTAL=0 bash .ci/run
      - if: inputs.options
        run: |
          read -r -a options <<<"$OPTIONS"
          sudo env "HOME=$HOME" "PATH=$PATH" CI=true CARGO_INCREMENTAL=0 ./e2e/test.sh "${options[@]}" --part ${{ matrix.part }} --parts ${{ strategy.job-total }}
        env:
          OPTIONS: ${{ inputs.options }}
      - name: Make the cache readable for the action that saves it
        if: always()
        run: sudo chown -R "$(id -u):$(id -g)" ~/.cache/kraftlet
      - name: Keep the logs of failed cases
        if: failure()
        run: tail -n 200 ~/.cache/kraftlet/logs/*.log || true
