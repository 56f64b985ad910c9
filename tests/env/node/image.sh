#!/usr/bin/env bash
# image.sh OUT.tar NAME:TAG PROGRAM... <DOCKERFILE: builds an image like the Dockerfile's last stage, without a builder or a registry.
# Besides the programs, it holds only what the Dockerfile requires of RUN_IMAGE: glibc, libgcc and the public CA certificates.
set -euo pipefail
out=$1 name=$2
shift 2
dockerfile=$(cat)
folder=$(mktemp -d "$out.XXXX")
trap 'rm -rf "$folder"' EXIT

instruction() { sed -n "s/^$1 //p" <<<"$dockerfile" | tail -n 1; }

install -D -s -t "$folder/root/usr/bin" "$@"
for file in /etc/ssl/certs/ca-certificates.crt $(ldd "$@" | grep -oE '/\S*/(ld-linux[^/ ]*|lib(c|m|dl|rt|pthread|gcc_s))\.so\S*'); do
  install -D "$file" "$folder/root$file"
done
tar -C "$folder/root" -cf "$folder/layer.tar" .
command=$(instruction CMD)
cat >"$folder/config.json" <<J
{
  "os": "linux", "architecture": "$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')",
  "config": {"User": "$(instruction USER)", "Entrypoint": $(instruction ENTRYPOINT), "Cmd": ${command:-null}, "Env": ["PATH=/usr/bin"]},
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$folder/layer.tar" | cut -d' ' -f1)"]}
}
J
echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$name\"], \"Layers\": [\"layer.tar\"]}]" >"$folder/manifest.json"
tar -C "$folder" -cf "$out" manifest.json config.json layer.tar
