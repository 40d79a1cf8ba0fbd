# One campaign on seven machines. Copy it to .github/workflows/ and name your own scenario.
name: Seven machines
on: workflow_dispatch

env:
  CAMPAIGN: raft_register --seeds 7000000 --campaign ${{ github.run_number }}

jobs:
  shard:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: cargo run --release -- explore $CAMPAIGN --shard $SHARD/7 --out shard-$SHARD.jsonl
        env:
          SHARD: ${{ matrix.shard }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: shard-${{ matrix.shard }}
          path: shard-*.jsonl
          overwrite: true # when a failed job is run again

  merge:
    needs: shard
    if: always()
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          pattern: shard-*
          merge-multiple: true
      - run: cargo run --release -- merge shard-*.jsonl
