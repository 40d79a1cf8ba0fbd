#!/bin/bash
# One campaign on seven machines, in a directory that all of them share:
#   sbatch slurm.sh raft_register --seeds 7000000
#   tribunal merge shard-*.jsonl
# To run a missing shard again:
#   sbatch --array=3 slurm.sh raft_register --seeds 7000000
# For another number of shards:
#   SHARDS=20 sbatch --array=1-20 slurm.sh raft_register --seeds 7000000
#SBATCH --array=1-7
#SBATCH --cpus-per-task=8
shard=$SLURM_ARRAY_TASK_ID
# The array's size is not the number of shards when only some of them are submitted.
tribunal explore "$@" --jobs "$SLURM_CPUS_PER_TASK" \
  --shard "$shard/${SHARDS:-7}" --out "shard-$shard.jsonl"
