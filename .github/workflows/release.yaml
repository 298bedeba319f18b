# Publishes a tag such as v0.2.0 to GitHub's registry, with the token of the workflow. For another registry, set the variables
# REGISTRY_REPOSITORY (such as registry.example.com/kraftlet) and REGISTRY_USER, and the secret REGISTRY_PASSWORD.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yaml

  tutorial:
    uses: ./.github/workflows/tutorial.yaml

  publish:
    needs: [test, tutorial]
    runs-on: ubuntu-24.04
    # It compiles the release for four targets.
    timeout-minutes: 150
    permissions:
      contents: write
      packages: write
      # For signatures without a key, and for the provenance.
      id-token: write
      attestations: write
    steps:
      - name: Choose the registry
        env:
          CHOSEN: ${{ vars.REGISTRY_REPOSITORY }}
        # The name of an image has no capital letters.
        run: echo "REPOSITORY=${CHOSEN:-ghcr.io/${GITHUB_REPOSITORY_OWNER,,}}" >> "$GITHUB_ENV"
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7.0.0
        with:
          go-version-file: e2e/kubernetes/module/go.mod
          cache: false
      - uses: actions/setup-python@v7.0.0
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
          REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
          REGISTRY_PASSWORD: ${{ vars.REGISTRY_REPOSITORY && secrets.REGISTRY_PASSWORD || !vars.REGISTRY_REPOSITORY && github.token }}
        # Helm and cosign read the same file as crane.
        run: crane auth login "${REPOSITORY%%/*}" --username "$REGISTRY_USER" --password-stdin <<< "$REGISTRY_PASSWORD"
      - run: images/release.py push dist "$REPOSITORY"
      - run: images/release.py describe dist "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
      - run: images/release.py sign dist
      - uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: dist/SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes dist/*
        env:
          GH_TOKEN: ${{ github.token }}
