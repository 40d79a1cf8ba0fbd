# Runs the fuzz targets and the seeded search every night, and opens an issue for each new signature.
name: fuzz

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      minutes:
        description: How long to search, in whole minutes (at most 240)
        default: "120"
      campaign:
        description: The name from which seeds are derived; empty for a new one
        default: ""

permissions: {}

# Two runs at once could both open the same issue.
concurrency:
  group: fuzz

jobs:
  search:
    name: search
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    permissions:
      contents: read # for the checkout
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Restore the parsers' corpora
        uses: actions/cache/restore@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
        with:
          path: target/fuzz-corpus
          key: corpus-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: corpus-
      - name: Search
        # Shorter than the job's limit, so that the steps below run after a timeout too.
        timeout-minutes: 330
        uses: ./.github/actions/run # zizmor: ignore[self-repository]
        env:
          MINUTES: ${{ inputs.minutes || '120' }}
          CAMPAIGN: ${{ inputs.campaign || format('night-{0}-{1}', github.run_id, github.run_attempt) }}
        with:
          command: ci/check --install --strict seeds --minutes "$MINUTES" --campaign "$CAMPAIGN" --out target/night
          cache: seeds
      - name: Show the report
        if: always()
        run: |
          if [ -f target/night/report.md ]; then
            cat target/night/report.md >> "$GITHUB_STEP_SUMMARY"
          fi
      - name: Upload the report and the failing cases
        if: always()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: night-${{ github.run_id }}-${{ github.run_attempt }}
          # The second directory has the findings of an interrupted campaign.
          path: |
            target/night
            target/tribunal/repros
          if-no-files-found: warn
          retention-days: 30
      - name: Save the parsers' corpora
        if: always()
        uses: actions/cache/save@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
        with:
          path: target/fuzz-corpus
          key: corpus-${{ github.run_id }}-${{ github.run_attempt }}

  # A search that finds nothing means something only if the targets can still find a planted bug.
  canary:
    name: canary
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read # for the checkout
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Find the planted bugs
        uses: ./.github/actions/run # zizmor: ignore[self-repository]
        with:
          command: ci/check --install --strict fuzz-canary
          cache: fuzz-canary

  issues:
    needs: [search, canary]
    if: ${{ !cancelled() && (contains(needs.*.result, 'failure') || contains(needs.*.result, 'cancelled')) }}
    uses: ./.github/workflows/issues.yml # zizmor: ignore[self-repository]
    permissions:
      actions: read # to list the failed jobs
      contents: read # for the checkout
      issues: write # one for each new failure
