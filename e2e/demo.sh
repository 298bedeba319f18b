#!/usr/bin/env bash
# Starts three real Kafka nodes with mutual TLS and renews their certificates under load. With --kubernetes they run in pods
# of a real Kubernetes cluster. `e2e/demo.sh --help` lists the options.
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=install.sh
. "$E2E_DIR/install.sh"

[[ " $* " =~ \ (-h|--help)\  ]] || check_kafka_tools
install_compilers
start_program demo "$@"
