# Searches new cases every night, and opens one issue for each signature that it finds.
#
# Cost: 20 minutes a night are 600 of GitHub's minutes a month, and each minute of the build adds 30.
# A private repository gets 2,000 a month on the free plan, and a public one has no limit.
# To search longer, raise the number in `MINUTES`, up to 300.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      minutes:
        description: How long to search, in whole minutes (at most 300)
        default: "20"

permissions: {}

# Two runs at once could both file the same issue.
concurrency:
  group: nightly

jobs:
  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Search
        # Shorter than the job's limit, so that the steps below run after a timeout too.
        timeout-minutes: 345
        env:
          MINUTES: ${{ inputs.minutes || '20' }}
        run: bash .github/scripts/search.sh "$MINUTES"
      - name: Upload the failing cases
        if: always()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: findings-${{ github.run_attempt }}
          path: target/tribunal

  # A separate job, so that the code under test never runs with permission to write issues.
  issues:
    needs: search
    if: always() && needs.search.result != 'success'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      issues: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: findings-*
          merge-multiple: true
          path: findings
      - name: File an issue for each new signature
        env:
          GH_TOKEN: ${{ github.token }}
        run: python3 .github/scripts/file_issues.py findings/repros
