# A node that joins a running cluster: a shell in namespaces of its own, which runs the commands of its input.
# When the input closes, the kernel removes the node's processes, mounts and networks.
#
#   sh node.sh NODE        in the namespaces of the control plane
set -eu
node=$1

if [ $$ != 1 ]; then
    while read -r _ path type _; do
        case $type in cgroup | cgroup2) echo 0 >"$path/programs/cgroup.procs" ;; esac
    done </proc/mounts
    exec nsenter --target=1 --cgroup -- \
        unshare --pid --fork --kill-child --net --mount --propagation=slave --mount-proc sh "$0" "$node"
fi

mount --make-rshared / # what kubelet mounts has to reach containers
for folder in "/run/$node" /run/containerd /var/log; do
    mkdir -p "$folder"
    mount -t tmpfs -o mode=755 tmpfs "$folder"
done
ip link add eth0 type veth peer name "to-$node" netns control
ip -netns control link set "to-$node" master machines up
echo 1 >/proc/sys/net/ipv4/ip_forward
exec sh -eu
