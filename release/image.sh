#!/usr/bin/env bash
# image.sh OUT.tar NAME:TAG PROGRAM... <DOCKERFILE: builds an OCI archive like the Dockerfile's last stage, without a builder or a base
# image. Besides the programs, it holds this machine's glibc, libgcc and public CA certificates.
set -euo pipefail
# shellcheck source=release/common.sh
. "$(dirname "$0")/common.sh"
[ "$os" = linux ] || fail "The image can only be built on Linux. For the plugin alone, run: make dist"
out=$1 name=$2
shift 2
dockerfile=$(cat)
folder=$(mktemp -d "$out.XXXX")
trap 'rm -rf "$folder"' EXIT
root=$folder/root layout=$folder/layout

instruction() { sed -n "s/^$1 //p" <<<"$dockerfile" | tail -n 1; }

# Records the Debian package of a file as distroless images do, so that scanners find its version, and adds its license.
add_package_of() { # FILE
  local package
  package=$(dpkg-query --search "$1" "$(realpath "$1")" "/usr$1" 2>/dev/null | grep -v '^diversion' | head -n 1 | cut -d: -f1) || true
  if [ -n "$package" ]; then add_package "$package"; fi
}

add_package() { # NAME
  mkdir -p "$root/var/lib/dpkg/status.d"
  dpkg-query --status "$1" >"$root/var/lib/dpkg/status.d/$1"
  if [ -e "/usr/share/doc/$1/copyright" ]; then install -D -m 644 {,"$root"}"/usr/share/doc/$1/copyright"; fi
}

# The image has no ld.so.cache, so each library goes beside the C library. A compiler in /opt, say, has its own libgcc there.
add_libraries() { # PROGRAM...
  local files file libc
  files=$(ldd "$@" | grep -oE '/\S*/(ld-linux[^/ ]*|lib(c|m|dl|rt|pthread|gcc_s))\.so\S*' | sort -u)
  libc=$(grep '/libc\.so' <<<"$files")
  for file in $files; do
    case $file in
      */ld-linux*) install -D "$file" "$root$file" ;;
      *) install -D -t "$root${libc%/*}" "$file" ;;
    esac
    add_package_of "$file"
  done
}

# Builds the bundle from the distribution's own roots, because the machine's bundle may include private CAs.
add_certificates() {
  local bundle=$root/etc/ssl/certs/ca-certificates.crt
  mkdir -p "$(dirname "$bundle")"
  [ -d /usr/share/ca-certificates/mozilla ] || fail "The image needs the package ca-certificates of Debian or Ubuntu. Elsewhere, build the Dockerfile."
  awk 1 /usr/share/ca-certificates/mozilla/*.crt >"$bundle"
  add_package ca-certificates
}

# Moves a file into the layout, and prints its descriptor without the braces.
add_blob() { # FILE MEDIA_TYPE
  local digest
  digest=$(sha256 "$1")
  echo "\"mediaType\": \"application/vnd.oci.image.$2\", \"digest\": \"sha256:$digest\", \"size\": $(wc -c <"$1")"
  mv "$1" "$layout/blobs/sha256/$digest"
}

install -D -t "$root/usr/bin" "$@"
install -D -m 644 "$repo/LICENSE" "$root/usr/share/doc/redrive/LICENSE"
install -D -m 644 /etc/os-release "$root/etc/os-release"
add_certificates
add_libraries "$@"

mkdir -p "$layout/blobs/sha256"
pack "$root" . >"$folder/layer.tar"
command=$(instruction CMD)
cat >"$folder/config.json" <<J
{
  "os": "linux", "architecture": "$arch",
  "config": {
    "User": "$(instruction USER)", "Entrypoint": $(instruction ENTRYPOINT), "Cmd": ${command:-null}, "Env": ["PATH=/usr/bin"],
    "Labels": {${source_url:+"\"org.opencontainers.image.source\": \"$source_url\", "}"org.opencontainers.image.licenses": "Apache-2.0", "org.opencontainers.image.version": "$version"}
  },
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256 "$folder/layer.tar")"]}
}
J
gzip -n "$folder/layer.tar"
# Docker before version 25 reads only manifest.json.
cat >"$layout/manifest.json" <<J
[{"RepoTags": ["$name"], "Config": "blobs/sha256/$(sha256 "$folder/config.json")", "Layers": ["blobs/sha256/$(sha256 "$folder/layer.tar.gz")"]}]
J
config=$(add_blob "$folder/config.json" config.v1+json)
layer=$(add_blob "$folder/layer.tar.gz" layer.v1.tar+gzip)
cat >"$folder/image.json" <<J
{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": {$config}, "layers": [{$layer}]}
J
manifest=$(add_blob "$folder/image.json" manifest.v1+json)
cat >"$layout/index.json" <<J
{"schemaVersion": 2, "manifests": [{$manifest, "annotations": {"io.containerd.image.name": "$name", "org.opencontainers.image.ref.name": "${name##*:}"}}]}
J
echo '{"imageLayoutVersion": "1.0.0"}' >"$layout/oci-layout"
pack "$layout" oci-layout index.json manifest.json blobs >"$out"
