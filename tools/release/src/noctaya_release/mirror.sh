#!/bin/sh
# Copies the images of images.txt to the folder `images`, and from there to a registry.
set -eu

usage() {
    echo "usage: sh mirror.sh save [OPTION...], or sh mirror.sh push REGISTRY [OPTION...]" >&2
    echo "The options go to 'oras cp', such as --platform linux/amd64 or --to-plain-http." >&2
    exit 2
}

case "${1:-} ${2:-}" in
    "save " | "save -"*) registry=""; shift ;;
    "push "[!-/]*) registry=${2%/}; shift 2 ;;
    *) usage ;;
esac

while read -r image _ || [ -n "$image" ]; do
    case $image in "" | "#"*) continue ;; esac
    path=${image#*/}
    if [ -z "$registry" ]; then
        oras cp "$@" --to-oci-layout "$image" "images/$path"
    else
        oras cp "$@" --from-oci-layout "images/$path" "$registry/$path"
    fi
done < images.txt
