"""A Kubernetes cluster of three nodes, in the namespaces of `podman.isolated`.

Each node is a network and a mount namespace with a kubelet, a kube-proxy and a containerd. The
control plane, the DNS server and the tests are on the bridge between the nodes.
"""

import json
import os
import secrets
import shutil
import subprocess
import time
from pathlib import Path

from tests.package import podman
from tests.package.podman import call

HOST, PODS, SERVICES, BALANCERS = "10.200.0.1", "10.201.0.0/16", "10.202.0.0/16", "10.203.0.0/24"
NODES = {f"node{number}": f"10.200.0.1{number}" for number in range(3)}
ZONE = "topology.kubernetes.io/zone"
DEADLINE = 600

CONTAINERD = """version = 2
root = "{home}/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = {{bin_dir = "{prefix}/lib/cni", conf_dir = "{home}/cni"}}
[plugins."io.containerd.internal.v1.opt"]
path = "{home}/opt"
"""
# A kubelet sets some of the whole machine's sysctls. These kubelets write to copies.
NODE = """hostname {name}
mount -t tmpfs tmpfs /run
mount --bind {home}/log /var/log
mount --bind {home}/lib /var/lib
for name in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops \
  kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
  copy=$(mktemp -p /run)
  cat /proc/sys/$name >$copy
  mount --bind $copy /proc/sys/$name
done
mount --make-rshared /
containerd --config {home}/containerd.toml &>{logs}/{name}-containerd.log &
for image in {images}; do ctr --connect-timeout 5m -n k8s.io images import $image; done
kube-proxy --kubeconfig $KUBECONFIG --cluster-cidr {pods} --conntrack-max-per-core 0 \
  --oom-score-adj 0 &>{logs}/{name}-proxy.log &
exec kubelet --config {home}/kubelet.json --kubeconfig $KUBECONFIG --node-ip {address} \
  --volume-plugin-dir {home}/plugins --node-labels {zone}=zone-of-{name}
"""
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
    "clusterDNS": [HOST], "clusterDomain": "cluster.local", "resolvConf": "",
    "failSwapOn": False, "cgroupsPerQOS": False, "enforceNodeAllocatable": [], "oomScoreAdj": 0,
    "syncFrequency": "10s",
    "imageGCHighThresholdPercent": 100, "evictionHard": {"memory.available": "1Mi"},
    "localStorageCapacityIsolation": False,
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
}
# Addresses are cached for 30 s, as with kubeadm.
COREFILE = """cluster.local {{
  bind {host}
  kubernetes {{
    kubeconfig {config} test
    ttl 30
  }}
  cache 30
}}
. {{
  bind {host}
  hosts {hosts}
}}
"""


def until(attempt, seconds=DEADLINE):
    """Repeats `attempt` until it asserts nothing false and returns something true."""
    end = time.monotonic() + seconds
    while True:
        try:
            result = attempt()
            assert result, f"{attempt} still returns {result!r}"
            return result
        except AssertionError:
            if time.monotonic() > end:
                raise
        time.sleep(2)


def kubectl(*arguments, **options):
    return call("kubectl", *arguments, **options)


def get(*arguments):
    return json.loads(kubectl("get", *arguments, "--output=json"))


def create(*objects, namespace="default"):
    items = {"apiVersion": "v1", "kind": "List", "items": objects}
    kubectl("create", "--namespace", namespace, "--filename=-", input=json.dumps(items))


def issue(home, name, names=(), subject=None):
    """Writes NAME.key, NAME.crt and both as NAME.pem. The certificate `ca` signs the others."""
    key, certificate = home / f"{name}.key", home / f"{name}.crt"
    options = [] if name == "ca" else [
        "-CA", home / "ca.crt", "-CAkey", home / "ca.key",
        "-addext", "basicConstraints=critical,CA:FALSE",
        "-addext", "extendedKeyUsage=serverAuth,clientAuth"]
    options += ["-addext", f"subjectAltName={','.join(names)}"] if names else []
    call("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
         "-noenc", "-subj", f"/CN={subject or name}", "-keyout", key, "-out", certificate, *options)
    (home / f"{name}.pem").write_text(key.read_text() + certificate.read_text())
    return home / f"{name}.pem"


class Cluster:
    """`images` are in podman's storage. The end of `podman.isolated` ends every process."""

    def __init__(self, prefix, images, logs):
        self.prefix, self.logs, self.home = prefix, logs, podman.scratch() / "kubernetes"
        self.home.mkdir()
        self.config, self.hosts = self.home / "config", self.home / "hosts"
        os.environ["PATH"] = f"{prefix}/bin:{os.environ['PATH']}"
        os.environ |= {"KUBECONFIG": str(self.config), "HOME": str(self.home)}
        for name in [name for name in os.environ if name.upper().endswith("_PROXY")]:
            del os.environ[name]
        archives = self.export(images)
        self.connect()
        self.start_control_plane()
        self.start_dns()
        for number, name in enumerate(NODES):
            self.start_node(number, name, archives)
        until(lambda: len(get("nodes")["items"]) == len(NODES))
        kubectl("wait", "--for=condition=Ready", "nodes", "--all", f"--timeout={DEADLINE}s")
        create({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {
            "name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}
        }, "provisioner": "kubernetes.io/no-provisioner",
            "volumeBindingMode": "WaitForFirstConsumer"})

    def spawn(self, name, *command, **options):
        with (self.logs / f"{name}.log").open("w") as log:
            return subprocess.Popen(podman.supervised(*command), stdin=subprocess.DEVNULL,
                                    stdout=log, stderr=log, cwd=self.home, **options)

    def export(self, images):
        pause = Path(shutil.which("catatonit"))
        call("tar", "-chf", self.home / "init.tar", "-C", pause.parent, pause.name)
        podman.run("import", '--change=ENTRYPOINT ["/catatonit", "-P"]', self.home / "init.tar",
                   "localhost/pause")
        archives = []
        for number, image in enumerate(["localhost/pause", *images]):
            archives.append(self.home / f"image{number}.tar")
            podman.run("save", "--output", archives[-1], image)
        return archives

    def connect(self):
        lines = ["link add hub type bridge", f"address add {HOST}/24 dev hub", "link set hub up"]
        for number, (name, address) in enumerate(NODES.items()):
            lines += [f"netns add {name}",
                      f"link add {name} master hub up type veth peer eth0 netns {name}",
                      f"route add 10.201.{number}.0/24 via {address}"]
        lines += [f"route add {network} via {NODES['node0']}" for network in (SERVICES, BALANCERS)]
        call("ip", "-batch", "-", input="\n".join(lines))
        for name, address in NODES.items():
            lines = ["link set lo up", f"address add {address}/24 dev eth0", "link set eth0 up",
                     f"route add default via {HOST}"]
            lines += [f"route add 10.201.{number}.0/24 via {other}"
                      for number, other in enumerate(NODES.values()) if other != address]
            call("ip", "-netns", name, "-batch", "-", input="\n".join(lines))
            call("ip", "netns", "exec", name, "tee", "/proc/sys/net/ipv4/ip_forward", input="1")

    def start_control_plane(self):
        token = secrets.token_hex(16)
        (self.home / "tokens").write_text(f"{token},admin,1,system:masters\n")
        issue(self.home, "ca")
        issue(self.home, "api", [f"IP:{HOST}", "IP:10.202.0.1"])
        self.config.touch(0o600)
        self.config.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {
                "server": f"https://{HOST}:6443", "certificate-authority": f"{self.home}/ca.crt"}}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}))
        self.spawn("etcd", "etcd", "--data-dir=/run/etcd",
                   "--listen-client-urls=http://127.0.0.1:2379",
                   "--advertise-client-urls=http://127.0.0.1:2379")
        self.spawn("api", "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379",
                   f"--advertise-address={HOST}", f"--service-cluster-ip-range={SERVICES}",
                   "--tls-cert-file=api.crt", "--tls-private-key-file=api.key",
                   "--token-auth-file=tokens", "--authorization-mode=RBAC",
                   "--service-account-issuer=test", "--service-account-key-file=api.crt",
                   "--service-account-signing-key-file=api.key",
                   "--kubelet-preferred-address-types=InternalIP")
        until(lambda: kubectl("get", "--raw=/readyz"))
        alone = f"--kubeconfig={self.config}", "--leader-elect=false", "--secure-port=0"
        self.spawn("controllers", "kube-controller-manager", *alone, "--root-ca-file=ca.crt",
                   "--service-account-private-key-file=api.key", "--node-monitor-grace-period=5m",
                   "--flex-volume-plugin-dir=plugins")
        self.spawn("scheduler", "kube-scheduler", *alone)

    def start_dns(self):
        self.hosts.touch()
        corefile = COREFILE.format(host=HOST, config=self.config, hosts=self.hosts)
        (self.home / "Corefile").write_text(corefile)
        self.spawn("dns", "coredns")
        (self.home / "resolv.conf").write_text(f"nameserver {HOST}\nsearch cluster.local\n")
        call("mount", "--bind", self.home / "resolv.conf", "/etc/resolv.conf")

    def start_node(self, number, name, archives):
        home = self.home / name
        for directory in "cni", "log", "lib":
            (home / directory).mkdir(parents=True)
        (home / "containerd.toml").write_text(CONTAINERD.format(home=home, prefix=self.prefix))
        (home / "kubelet.json").write_text(json.dumps(KUBELET))
        (home / "cni/pods.conf").write_text(json.dumps({
            "cniVersion": "0.4.0", "name": "pods", "type": "ptp", "ipam": {
                "type": "host-local", "subnet": f"10.201.{number}.0/24",
                "routes": [{"dst": "0.0.0.0/0"}]}}))
        script = NODE.format(name=name, home=home, logs=self.logs, address=NODES[name], zone=ZONE,
                             pods=PODS, images=" ".join(map(str, archives)))
        self.spawn(name, "nsenter", f"--net=/run/netns/{name}", "unshare", "--mount-proc", "--uts",
                   "bash", "-ec", script)

    def add_volumes(self, namespace, count):
        """So many empty volumes on each node."""
        volumes = []
        for node in NODES:
            for number in range(count):
                name = f"{namespace}-{node}-{number}"
                (path := self.home / "volumes" / name).mkdir(parents=True)
                here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
                volumes.append({
                    "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name},
                    "spec": {"capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"],
                             "storageClassName": "local", "local": {"path": str(path)},
                             "nodeAffinity": {"required": {
                                 "nodeSelectorTerms": [{"matchExpressions": [here]}]}}}})
        create(*volumes)

    def remove_volumes(self):
        kubectl("delete", "persistentvolumes", "--all")
        shutil.rmtree(self.home / "volumes")
