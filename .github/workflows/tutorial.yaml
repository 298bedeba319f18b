# The only test with kind, Docker and the real image of Kafka.
name: tutorial

on:
  push:
    branches: [main]
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  tutorial:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7.0.1
      - uses: helm/kind-action@v1
        with:
          # The page creates the cluster.
          install_only: true
      - name: Run the commands of the page
        run: |
          awk '/^```/ { inside = /sh$/; next } inside' docs/getting-started.md > "$RUNNER_TEMP/tutorial.sh"
          # The page repeats these commands until all nodes are healthy.
          sed -i -E 's/^kubectl kraftlet (status|doctor).*/timeout 5m sh -c "until &; do sleep 1; done"/' "$RUNNER_TEMP/tutorial.sh"
          bash -ex "$RUNNER_TEMP/tutorial.sh" | tee "$RUNNER_TEMP/output"
          grep 'first order' "$RUNNER_TEMP/output"
          grep 'events-2: LeafRenewed' "$RUNNER_TEMP/output"
        # This adds pipefail.
        shell: bash
      - if: failure()
        run: |
          kubectl get pods,events --all-namespaces
          kubectl describe pods -n kafka
          kubectl logs -n kafka -l app=events --all-containers --prefix --tail=100
