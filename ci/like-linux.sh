#!/usr/bin/env bash
# Runs ../shared/like-linux: small services, correct and broken, that use published crates.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The package's README sets these aside.
aside=(
  # Closures share statics, and a spin without system calls cannot be preempted.
  finds_state_only_in_a_static finds_machines_that_share_a_static holds_tracing_init
  holds_rayon_after_a_crash holds_static_lock holds_spin_on_an_atomic
  # These need an option, or get a warning.
  holds_caught_panic holds_block_in_place finds_append_outside_the_folder
  # These wait for a race on the real kernel.
  finds_trust_in_thread_order::real finds_check_then_act::real finds_trust_in_task_order::real
)
exec ci/shared-package.sh like-linux -- --include-ignored "${aside[@]/#/--skip=}"
