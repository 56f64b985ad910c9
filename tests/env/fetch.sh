#!/usr/bin/env bash
# fetch.sh TOOL...: makes each tool available in $REDRIVE_CACHE/tools/bin. A tool on the PATH is linked; any other is downloaded into
# the cache, which needs no root. Tries all of them, and fails if any is still missing.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cache=${REDRIVE_CACHE:-$here/../../.cache}/tools
mkdir -p "$cache/bin"
PATH=$PATH:/usr/sbin:$cache/bin

from_conda_forge() { # PROGRAM PACKAGE
  local conda prefix=$cache/${2%%[=>]*} program
  conda=$(command -v micromamba mamba conda | head -n 1)
  [ -n "$conda" ] || return 1
  if [ "$(cat "$prefix/complete" 2>/dev/null)" != "$2" ]; then
    echo "Downloading $2 from conda-forge"
    rm -rf "$prefix"
    "$conda" create -y -q -p "$prefix" --override-channels -c conda-forge "$2" || return 1
    echo "$2" >"$prefix/complete"
  fi
  for program in "$prefix"/{bin,sbin}/"$1"; do
    if [ -x "$program" ]; then ln -sfn "$program" "$cache/bin/$1"; fi
  done
}

# The marker is a copy of package.json, so that a changed version is installed.
node_modules() {
  if cmp -s "$here/package.json" "$cache/node_modules/complete"; then return; fi
  provide node && provide npm || return 1
  cp "$here/package.json" "$cache/"
  npm install --prefix "$cache" --ignore-scripts --no-audit --no-fund || return 1
  cp "$here/package.json" "$cache/node_modules/complete"
}

# Installs packages into their own virtual environment. The marker holds the versions, so that a changed one is installed.
# .python-version is one release behind because Tink has no build for Python 3.15.
from_pypi() { # NAME REQUIREMENT...
  local folder=$cache/$1 requirements=("${@:2}") version
  version=$(cat "$here/../../.python-version")
  if [ "$(cat "$folder/complete" 2>/dev/null)" = "$version ${requirements[*]}" ]; then return; fi
  echo "Downloading ${requirements[*]} from PyPI"
  # The distribution may have another Python, or ship it without its venv module.
  if ! "python$version" -m venv --clear "$folder" >/dev/null 2>&1; then
    from_conda_forge "python$version" "python=$version" || return 1
    "$cache/bin/python$version" -m venv --clear "$folder" || return 1
  fi
  "$folder/bin/python" -m pip install --quiet --disable-pip-version-check --only-binary :all: "${requirements[@]}" || return 1
  echo "$version ${requirements[*]}" >"$folder/complete"
}

# Unpacks Debian packages into FOLDER, along with the dependencies that this machine lacks. Apt keeps its state there too.
unpack_debian_packages() { # FOLDER PACKAGE...
  command -v apt-get >/dev/null || return 1
  local folder=$1 package
  local apt=(apt-get -qq -o Debug::NoLocking=1 -o "APT::Sandbox::User=$(id -un)" -o "Dir::State::lists=$folder/apt/lists" -o "Dir::Cache=$folder/apt")
  echo "Downloading $2 from the distribution's packages"
  rm -rf "$folder"
  mkdir -p "$folder"/apt/{lists,archives}/partial
  "${apt[@]}" update || return 1
  "${apt[@]}" install --download-only --reinstall --no-install-recommends "${@:2}" || return 1
  for package in "$folder"/apt/archives/*.deb; do dpkg -x "$package" "$folder" || return 1; done
  rm -rf "$folder/apt"
}

# conda-forge has neither promtool nor amtool.
from_debian() { # NAME PACKAGE
  unpack_debian_packages "$cache/$1" "$2" || return 1
  ln -sfn "$cache/$1/usr/bin/$1" "$cache/bin/$1"
}

kcat_from_debian() {
  local folder=$cache/kcat libraries
  unpack_debian_packages "$folder" kcat || return 1
  libraries=$(find "$folder" -name 'lib*.so*' -printf '%h\n' | sort -u | paste -sd:)
  printf '#!/usr/bin/env bash\nLD_LIBRARY_PATH=%q exec %q "$@"\n' "$libraries" "$folder/usr/bin/kcat" >"$folder/run"
  chmod +x "$folder/run"
  ln -sfn "$folder/run" "$cache/bin/kcat"
}

chromium_from_debian() {
  local folder=$cache/chromium
  unpack_debian_packages "$folder" chromium chromium-common fonts-dejavu-core || return 1
  [ -x "$folder/usr/lib/chromium/chromium" ] || return 1

  local libraries
  libraries=$(find "$folder" -name 'lib*.so*' -printf '%h\n' | sort -u | paste -sd:)
  cat >"$folder/fonts.conf" <<XML
<fontconfig>
  <dir>$folder/usr/share/fonts</dir>
  <cachedir>$folder/font-cache</cachedir>
  <alias><family>monospace</family><prefer><family>DejaVu Sans Mono</family></prefer></alias>
</fontconfig>
XML
  printf '#!/usr/bin/env bash\nLD_LIBRARY_PATH=%q FONTCONFIG_FILE=%q exec %q "$@"\n' \
    "$libraries" "$folder/fonts.conf" "$folder/usr/lib/chromium/chromium" >"$folder/run"
  chmod +x "$folder/run"
  ln -sfn "$folder/run" "$cache/bin/chromium"
}

chromium_from_playwright() {
  node_modules || return 1
  local -x PLAYWRIGHT_BROWSERS_PATH=$cache/playwright NODE_PATH=$cache/node_modules
  "$cache/node_modules/.bin/playwright-core" install --no-shell chromium || return 1
  ln -sfn "$(node -p 'require("playwright-core").chromium.executablePath()')" "$cache/bin/chromium"
}

jmx_exporter() {
  local artifact=jmx_prometheus_javaagent version=1.0.1
  if [ -e "$cache/jmx-exporter.jar" ]; then return; fi
  mvn -q -B -Dstyle.color=never dependency:copy "-Dartifact=io.prometheus.jmx:$artifact:$version" "-DoutputDirectory=$cache" || return 1
  mv "$cache/$artifact-$version.jar" "$cache/jmx-exporter.jar"
}

provide() { # TOOL
  case $1 in
    node_modules) node_modules; return ;;
    jmx-exporter) jmx_exporter; return ;;
    # Distributions have older versions, whose functions differ in details.
    jq) from_conda_forge "$1" 'jq>=1.8' && return ;;
    argocd) from_conda_forge "$1" argocd-cli=3.4.3; return ;;
    # grpcio-tools provides protoc.
    confluent-kafka) from_pypi "$1" 'confluent-kafka[avro,json,protobuf,schemaregistry]==2.16.2' grpcio-tools==1.86.1 tink==1.16.1; return ;;
    # moto serves STS and Glue through Flask.
    moto) from_pypi "$1" 'moto[glue]==5.2.7' flask flask-cors aws-msk-iam-sasl-signer-python==1.0.2; return ;;
  esac

  local installed name=$1
  if [ "$1" = chromium ]; then name=${CHROMIUM:-chromium}; fi
  if installed=$(command -v "$name"); then
    [ "$installed" = "$cache/bin/$1" ] || ln -sfn "$installed" "$cache/bin/$1"
    return
  fi

  case $1 in
    amtool) from_debian "$1" prometheus-alertmanager ;;
    cargo-auditable) cargo install --quiet --locked --root "$cache" cargo-auditable --version 0.7.8 ;;
    cargo-deny) from_conda_forge "$1" cargo-deny=0.19 ;;
    chromium) chromium_from_debian || chromium_from_playwright ;;
    kcat) kcat_from_debian ;;
    node | npm) from_conda_forge "$1" 'nodejs>=26' ;;
    promtool) from_debian "$1" prometheus ;;
    ruff) from_pypi "$1" ruff==0.17.8 && ln -sfn "$cache/ruff/bin/ruff" "$cache/bin/ruff" ;;
    *) from_conda_forge "$1" "$1" ;;
  esac
  [ -x "$cache/bin/$1" ]
}

status=0
for tool; do
  if ! provide "$tool"; then
    echo "Could not download $tool." >&2
    if [ "$tool" = node_modules ]; then "$here/require.sh" node npm; else "$here/require.sh" "$tool"; fi
    status=1
  fi
done
exit "$status"
