# The parameters of a release, and functions that its scripts share. Source this file.
# The scripts that package the plugin also run on macOS and in Git Bash, so they use neither GNU options nor Bash 4.
#
#   REGISTRY     The registry of the image and the chart, such as ghcr.io. Defaults to localhost.
#   REPOSITORY   The image's repository there, such as acme/redrive. Defaults to redrive.
#   SOURCE_URL   The web address of the source repository, for links. On ghcr.io it defaults to the GitHub repository of that name.
# shellcheck shell=bash disable=SC2034

fail() { echo "$*" >&2; exit 1; }

repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
version=$(sed -n 's/^version = "\([^"]*\)".*/\1/p' "$repo/Cargo.toml" | head -n 1)
lowercase() { echo "$1" | tr '[:upper:]' '[:lower:]'; }

registry=$(lowercase "${REGISTRY:-localhost}")
registry=${registry%/}
repository=${REPOSITORY:-redrive}
component='[a-zA-Z0-9]+(([._]|__|-+)[a-zA-Z0-9]+)*'
[[ $registry =~ ^$component(:[1-9][0-9]{0,4})?(/$component)*$ ]] || fail "REGISTRY must be a host without https://, such as ghcr.io or registry.example:5000."
[[ $repository =~ ^$component(/$component)*$ && ! $repository =~ ^[^/]*\.[^/]*/ ]] ||
  fail "REPOSITORY must be a path without a host or a tag, such as acme/redrive. The host goes in REGISTRY."
# GitHub allows capitals in an owner's name, and registries don't.
image=$(lowercase "$registry/$repository")

source_url=${SOURCE_URL:-}
if [[ $image = ghcr.io/* ]]; then
  [[ $image = ghcr.io/*/* ]] || fail "On ghcr.io, REPOSITORY must start with the owner, such as acme/redrive."
  source_url=${source_url:-https://github.com/$(echo "$registry/$repository" | cut -d/ -f2,3)}
fi
source_url=${source_url%/}
source_url=${source_url%.git}
web_address='^(https?://[a-zA-Z0-9._:/~%-]+)?$'
[[ $source_url =~ $web_address && ! $source_url =~ /(tree|blob)/ ]] ||
  fail "SOURCE_URL must be a repository's web address, without a login or a branch, such as https://git.example/acme/redrive."
[[ ${DIST_URL:-} =~ $web_address ]] || fail "DIST_URL must be a web address without a login or a query, such as https://downloads.example/redrive."

case $(uname -s) in
  Linux) os=linux ;;
  Darwin) os=darwin ;;
  MINGW* | MSYS* | CYGWIN*) os=windows ;;
  *) fail "A release cannot be built on $(uname -s)." ;;
esac
arch=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')

sha256() { openssl dgst -sha256 -r <"$1" | cut -d' ' -f1; }

# Writes a tar archive of the files in FOLDER to stdout. It records neither the builder nor the time of the build.
pack() { # FOLDER FILE...
  local owner=(--uid 0 --gid 0)
  if [[ $(tar --version) = *GNU* ]]; then owner=(--owner=0 --group=0 --sort=name); fi
  TZ=UTC find "$1" -exec touch -t 200001010000 {} +
  chmod -R go=rX "$1"
  # macOS would add a file for each file's extended attributes.
  COPYFILE_DISABLE=1 tar -C "$1" "${owner[@]}" --numeric-owner -cf - "${@:2}"
}
