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
registry=${REGISTRY:-localhost}
registry=${registry%/}
repository=${REPOSITORY:-redrive}
source_url=${SOURCE_URL:-}
if [ -z "$source_url" ] && [ "$registry" = ghcr.io ]; then source_url=https://github.com/$repository; fi
source_url=${source_url%/}
source_url=${source_url%.git}
# GitHub allows capitals in an owner's name, and registries don't.
image=$(echo "$registry/$repository" | tr '[:upper:]' '[:lower:]')

component='[a-zA-Z0-9]+([._-]+[a-zA-Z0-9]+)*'
[[ $registry =~ ^$component(:[0-9]+)?(/$component)*$ ]] || fail "REGISTRY must be a host without https://, such as ghcr.io or registry.example:5000."
[[ $repository =~ ^$component(/$component)*$ ]] || fail "REPOSITORY must be a path without a host or a tag, such as acme/redrive."
[[ $source_url =~ ^(https?://[a-zA-Z0-9._:/~-]+)?$ ]] || fail "SOURCE_URL must be a web address without a login, such as https://git.example/acme/redrive."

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
