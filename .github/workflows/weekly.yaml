# Runs all cases at their full size each week. The random faults draw new seeds in each run, and print them.
name: weekly

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yaml
    with:
      options: --all --full-size

  tutorial:
    uses: ./.github/workflows/tutorial.yaml
