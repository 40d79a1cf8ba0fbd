# Opens an issue for each new failure of the calling workflow. This is a job of its own, so that the
# code under test never runs with permission to write issues.
name: issues

on:
  workflow_call:

permissions: {}

jobs:
  open:
    name: open
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      actions: read # to list the failed jobs
      contents: read # for the checkout
      issues: write # one for each new failure
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # Only fuzz.yml has such an artifact.
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: night-*
          merge-multiple: true
          path: findings
      - name: Open an issue for each new failure
        env:
          GH_TOKEN: ${{ github.token }}
          PYTHONPATH: examples/workflows
        run: python3 .github/scripts/report.py findings/night
