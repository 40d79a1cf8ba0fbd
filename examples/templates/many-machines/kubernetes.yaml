# One campaign on seven pods. Needs Kubernetes 1.29, an image with your `tribunal`, and a volume
# that all pods can write to. Then run `tribunal merge shard-*.jsonl` in that volume.
apiVersion: batch/v1
kind: Job
metadata:
  name: tribunal
spec:
  completionMode: Indexed
  completions: 7
  parallelism: 7
  # Retries are counted for each shard, so one that keeps failing does not end the others.
  backoffLimitPerIndex: 3
  podFailurePolicy:
    rules:
      # An eviction or a preemption does not use up a retry.
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
            status: "True"
      # Usage errors, bad input, internal errors and nondeterminism would happen again.
      - action: FailIndex
        onExitCodes:
          containerName: shard
          operator: In
          values: [64, 65, 70, 75]
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: shard
          image: YOUR-REGISTRY/tribunal
          workingDir: /results
          command: [sh, -c]
          # Exit code 1 is a finding, which `merge` reports. The policy above needs the other codes.
          args:
            - |
              shard=$((JOB_COMPLETION_INDEX + 1))
              tribunal explore raft_register --seeds 7000000 --shard $shard/7 --out shard-$shard.jsonl
              code=$?
              [ $code -eq 1 ] || exit $code
          volumeMounts:
            - name: results
              mountPath: /results
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: tribunal-results
