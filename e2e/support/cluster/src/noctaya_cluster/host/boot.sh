# The first process of a cluster: once it ends, the kernel ends all others, and with them mounts and networks.
#
#   unshare --pid --fork --mount --propagation=slave sh boot.sh join STATE CGROUP COMMAND [ARGUMENT ...]
#
# COMMAND gets a /proc, /run, /var/log, /var/lib and a cgroup tree of its own. STATE stays what it is.
set -eu
stage=$1 state=$2 group=$3
shift 3

cgroup_mounts() {
    while read -r _ path type options _; do
        case $type in cgroup | cgroup2) echo "$path $type $options" ;; esac
    done </proc/mounts
}

# join_group PARENT NAME: make a cgroup and go there.
join_group() {
    mkdir -p "$1/$2"
    for file in cpuset.cpus cpuset.mems; do # a new cpuset of version 1 has no processors and takes no process
        if [ -e "$1/$2/$file" ] && [ -z "$(cat "$1/$2/$file")" ]; then cat "$1/$file" >"$1/$2/$file"; fi
    done
    echo 0 >"$1/$2/cgroup.procs"
}

# hand_down FOLDER: in version 2 a cgroup has the controllers that its parent hands down.
hand_down() {
    if [ -e "$1/cgroup.subtree_control" ]; then
        for controller in $(cat "$1/cgroup.controllers"); do
            echo "+$controller" >"$1/cgroup.subtree_control" || echo "cgroup controller $controller is kept from us" >&2
        done
    fi
}

if [ "$stage" = join ]; then
    read -r pid _ </proc/self/stat # this /proc is still the machine's, so this is the pid for the machine
    echo "$pid" >"$state/pid"
    cgroup_mounts | while read -r path _; do hand_down "$path"; done
    for path in $(cgroup_mounts | cut -d' ' -f1); do
        join_group "$path" "$group"
        # A group counts as one process, however full it is: beside it a compiler would starve the cluster.
        if [ -e "$path/$group/cpu.shares" ]; then echo 10240 >"$path/$group/cpu.shares"; fi
        if [ -e "$path/$group/cpu.weight" ]; then echo 1000 >"$path/$group/cpu.weight"; fi
    done
    exec unshare --cgroup sh "$0" run "$state" "$group" "$@"
fi

cgroup_mounts | while read -r path type options; do # mounted anew they begin at our cgroup
    umount --lazy "$path"
    mount -t "$type" -o "$options" none "$path"
done
for path in $(cgroup_mounts | cut -d' ' -f1 | sort -u); do
    join_group "$path" programs # version 2 wants processes in leaves only
    hand_down "$path"
done

cd "$state"
mount --make-rshared / # what kubelet mounts has to reach containers
mount -t proc proc /proc
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs -o mode=755 tmpfs /var/log
mkdir -p /run/over/upper /run/over/work /run/kernel
mount -t overlay -o lowerdir=/var/lib,upperdir=/run/over/upper,workdir=/run/over/work overlay /var/lib
mkdir -p "$state"
mount --no-canonicalize --bind . "$state" # in case that one of these has covered it
cd "$state"

# kubelet wants the kernel to be like this, and changes it for all when it is not: let it read that all is well.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    if [ -e "/proc/sys/${setting%=*}" ]; then
        file=/run/kernel/$(echo "${setting%=*}" | tr / -)
        echo "${setting#*=}" >"$file"
        mount --bind "$file" "/proc/sys/${setting%=*}"
    fi
done

exec 3<&0 # what runs in the background would have no standard input
"$@" <&3 3<&- &
wait $!
