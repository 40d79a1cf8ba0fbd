#!/usr/bin/env bash
# Tests ../shared/surface, a user's package that names the whole public API of the first release.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

exec ci/shared-package.sh surface
