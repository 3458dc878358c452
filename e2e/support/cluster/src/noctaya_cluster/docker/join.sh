# Runs a command in the engine's cgroups. Outside them, busy containers would starve it.
#
#   sh join.sh COMMAND [ARGUMENT ...]        in the engine's namespaces
set -eu
while read -r _ path type _; do
    case $type in cgroup | cgroup2) echo 0 >"$path/programs/cgroup.procs" ;; esac
done </proc/mounts
exec "$@"
