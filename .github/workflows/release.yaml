# Publishes a tag such as v0.2.0. The repository needs these variables and this secret:
#   REGISTRY_REPOSITORY   where images and chart are pushed, for example registry.example.com/kraftlet
#   REGISTRY_USER, REGISTRY_PASSWORD (the secret)
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yaml
    with:
      options: --all

  publish:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write
      # For signatures without a key, and for the provenance.
      id-token: write
      attestations: write
    env:
      REPOSITORY: ${{ vars.REGISTRY_REPOSITORY }}
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7.0.0
        with:
          go-version-file: e2e/kubernetes/module/go.mod
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install the tools
        run: |
          rustup toolchain install
          rustup target add aarch64-unknown-linux-gnu aarch64-apple-darwin x86_64-apple-darwin
          micromamba create --yes --prefix "$RUNNER_TEMP/zig" --override-channels --channel conda-forge zig=0.15
          sudo apt-get update
          sudo apt-get install -y gcc-aarch64-linux-gnu libc6-dev-arm64-cross
          xargs -n 1 go install < images/release-tools.txt
          go install helm.sh/helm/v3/cmd/helm@v3.22.0
      - run: PATH="$PATH:$RUNNER_TEMP/zig/bin" images/release.py build dist
      - name: Log in to the registry
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        # Helm and cosign read the same file as crane.
        run: crane auth login "${REPOSITORY%%/*}" --username "$REGISTRY_USER" --password-stdin <<< "$REGISTRY_PASSWORD"
      - run: images/release.py push dist "$REPOSITORY"
      - run: images/release.py describe dist "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
      - run: images/release.py sign dist
      - uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: dist/SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --draft --generate-notes dist/*
        env:
          GH_TOKEN: ${{ github.token }}
