#!/usr/bin/env bash
# Usage: install.sh [--check] RECIPE...
# Installs what packages.tsv lists for these recipes: Debian's packages on the system, and the others
# in target/RECIPE. With --check, it only fails if something is missing.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
check=false as_root=()
[ "${1:-}" != --check ] || { check=true && shift; }
[ "$(id -u)" = 0 ] || as_root=(sudo)

# Usage: is_installed SOURCE PACKAGE...
is_installed() {
  if [ "$1" = debian ]; then
    [ "$(dpkg-query --show --showformat '${db:Status-Status}\n' "${@:2}" 2>&1 | uniq)" = installed ]
  else
    grep -qsxF "$*" "$prefix/installed"
  fi
}

# Usage: install_from SOURCE PACKAGE...
install_from() {
  case $1 in
    debian) "${as_root[@]}" apt-get install --yes --no-install-recommends "${@:2}" ;;
    conda-forge)
      micromamba create --quiet --yes --prefix "$prefix" --override-channels -c conda-forge "${@:2}"
      ;;
    pypi)
      python3 -m venv --without-pip "$prefix"
      python3 -m pip --python "$prefix/bin/python" install --quiet "${@:2}"
      ;;
    npm) npm install --silent --prefix "$prefix" "${@:2}" ;;
    dotnet-build)
      cp -rT "$2" "$prefix/source"
      DOTNET_CLI_TELEMETRY_OPTOUT=1 "$prefix/lib/dotnet/dotnet" build "$prefix/source" \
        --disable-build-servers --output "$prefix/app"
      ;;
    *) echo "packages.tsv: no source is named '$1'" >&2 && exit 65 ;;
  esac
  [ "$1" = debian ] || echo "$*" >>"$prefix/installed"
}

for recipe; do
  prefix=$PWD/target/$recipe
  rows=$(awk -v recipe="$recipe" '$1 == recipe' packages.tsv)
  [ -n "$rows" ] || { echo "packages.tsv has no recipe '$recipe'" >&2 && exit 64; }
  while read -u 3 -ra row; do
    is_installed "${row[@]:1}" && continue
    ! $check || exit 1
    install_from "${row[@]:1}"
  done 3<<<"$rows"
done
