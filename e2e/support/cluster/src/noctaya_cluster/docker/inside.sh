# Runs Docker until the input closes. It starts in the engine's folder, in the namespaces of host/boot.sh.
#
#   sh inside.sh GROUP        the number of the group that may use the socket
set -eu

for settings in /proc/sys/kernel /proc/sys/vm /proc/sys/fs; do
    mount --rbind "$settings" "$settings"
    mount -o remount,bind,ro "$settings"
done

# kind mounts /lib/modules into its nodes, and Docker would create that folder on a machine that lacks it.
if [ ! -d /lib/modules ]; then
    mkdir -p /run/lib/modules
    mount -t overlay -o lowerdir=/run/lib:/lib/ overlay /lib/
fi

# Builds need the package indexes. slirp4netns connects them without a route or a rule on the machine.
ip netns add docker
inside="nsenter --net=/run/netns/docker"
mkfifo /run/connected
slirp4netns --configure --mtu=65520 --disable-host-loopback --ready-fd=3 \
    --netns-type=path /run/netns/docker uplink 3>/run/connected &
[ -n "$(head -c 1 /run/connected)" ]

# Only --network=host leads out, so a node of kind can't pull an image either.
$inside iptables --new-chain DOCKER-USER
$inside iptables --append DOCKER-USER --out-interface uplink --jump REJECT

cat >containerd.toml <<END
version = 2
root = "$PWD/containerd"
# The second would make a folder in the machine's /opt.
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
END
$inside containerd --config=containerd.toml &

# Nothing listens at this proxy, so every pull fails at once.
nowhere=http://127.0.0.1:1
{
    $inside dockerd --config-file=daemon.json --host="unix://$PWD/docker.sock" --group="$1" \
        --data-root="$PWD/data" --containerd=/run/containerd/containerd.sock \
        --exec-opt=native.cgroupdriver=cgroupfs --http-proxy=$nowhere --https-proxy=$nowhere || true
    kill $$
} &

read -r _ || true
