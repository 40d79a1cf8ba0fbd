# Runs the benchmarks every Sunday, and the comparisons with peers and with the runner's kernel.
name: weekly

on:
  schedule:
    - cron: "17 9 * * 0"
  workflow_dispatch:

permissions: {}

# Two runs at once could both open the same issue.
concurrency:
  group: weekly

jobs:
  checks:
    uses: ./.github/workflows/tier.yml # zizmor: ignore[self-repository]
    with:
      tier: weekly
    permissions:
      contents: read # for the checkout

  issues:
    needs: checks
    if: ${{ !cancelled() && (contains(needs.*.result, 'failure') || contains(needs.*.result, 'cancelled')) }}
    uses: ./.github/workflows/issues.yml # zizmor: ignore[self-repository]
    permissions:
      actions: read # to list the failed jobs
      contents: read # for the checkout
      issues: write # one for each new failure
