# Runs the long checks every night. fuzz.yml has the search for new failures.
name: nightly

on:
  schedule:
    - cron: "47 3 * * *"
  workflow_dispatch:

permissions: {}

# Two runs at once could both open the same issue.
concurrency:
  group: nightly

jobs:
  checks:
    uses: ./.github/workflows/tier.yml # zizmor: ignore[self-repository]
    with:
      tier: nightly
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
