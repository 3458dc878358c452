# Runs a command, and then removes an engine's folder and cgroups. It outlives a caller that is killed.
#
#   sh keep.sh FOLDER COMMAND [ARGUMENT ...]
set -u
folder=$1
shift
trap : HUP INT TERM
"$@"

while read -r _ path type _; do
    group=$path/${folder##*/}
    case $type in cgroup | cgroup2) [ ! -d "$group" ] || find "$group" -depth -type d -delete ;; esac
done </proc/mounts
rm -rf --one-file-system "$folder"
