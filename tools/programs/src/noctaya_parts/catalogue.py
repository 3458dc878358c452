"""Which programs there are, and where each comes from."""

import re
from pathlib import Path

from . import autoscalers, keda, kind, kube_router, volcano
from .commands import Report, ToolError, ToolMissing
from .gomodule import GO, go_program, module_folder
from .llamacpp import NEWEST_LLAMA_SERVER
from .npm import npm_package
from .packages import conda_forge, debian_package, python_package, wheel_sources
from .peft import PEFT
from .program import Program, provide
from .prometheus_operator import PROGRAM as PROMETHEUS_OPERATOR
from .versions import KARPENTER, KEDA, KEDA_MODULE, KUBERNETES, KUEUE, KWOK
from .vllm import VLLM

KUBE_SOURCE = conda_forge(f"kubernetes-server={KUBERNETES}", f"kubernetes-client={KUBERNETES}", "etcd")
KUBE_VERSION = re.escape(f"v{KUBERNETES}.")
KUBE_SERVERS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy")
# Bookworm's Docker has neither buildx nor Compose 2. These packages also run on bookworm.
DOCKER_SOURCE = debian_package(
    "docker.io", "docker-cli", "docker-buildx", "docker-compose", "containerd", suite="trixie"
)
PROGRAMS = {
    program.name: program
    for program in (
        *(Program(name, KUBE_SOURCE, f"bin/{name}", KUBE_VERSION) for name in KUBE_SERVERS),
        Program("kubectl", KUBE_SOURCE, "bin/kubectl", KUBE_VERSION, ("version", "--client")),
        Program("kubeadm", KUBE_SOURCE, "bin/kubeadm", use_path=False),
        Program("etcd", KUBE_SOURCE, "bin/etcd", r"etcd Version: 3\.[456]\."),
        Program("helm", conda_forge("kubernetes-helm=3"), "bin/helm", r"v3\.", ("version", "--short")),
        Program("helm4", conda_forge("kubernetes-helm=4"), "bin/helm", use_path=False),
        # Images are made of these: only a static program will do.
        Program("coredns", conda_forge("coredns=1.8.4"), "bin/coredns", use_path=False),
        Program("oras", conda_forge("oras=1"), "bin/oras", use_path=False),
        Program("registry", debian_package("docker-registry"), "usr/bin/docker-registry"),
        Program("buildah", debian_package("buildah"), "usr/bin/buildah"),
        # The nearest to the 4.9 of Ubuntu 24.04.
        Program("podman", conda_forge("podman=4.8"), "bin/podman", use_path=False),
        Program("dockerd", DOCKER_SOURCE, "usr/sbin/dockerd", use_path=False),
        Program("docker-compose", conda_forge("docker-compose"), "bin/docker-compose", use_path=False),
        Program("containerd", debian_package("containerd"), "usr/bin/containerd"),
        # Bookworm's containerd can't pin images.
        Program(
            "containerd-1.7",
            debian_package("containerd", suite="trixie"),
            "usr/bin/containerd",
            use_path=False,
        ),
        # The pause container of a pod, when it is called with -P.
        Program("catatonit", debian_package("catatonit"), "usr/bin/catatonit", use_path=False),
        Program("runc", conda_forge("runc"), "bin/runc"),
        Program("cni-bridge", conda_forge("cni-plugins"), "lib/cni/bridge", use_path=False),
        # Debian's Prometheus can't discover targets in Kubernetes, conda-forge's comes without promtool.
        Program("prometheus", conda_forge("prometheus"), "bin/prometheus", use_path=False),
        Program("promtool", debian_package("prometheus"), "usr/bin/promtool"),
        PROMETHEUS_OPERATOR,
        Program("actionlint", conda_forge("actionlint"), "bin/actionlint", use_path=False),
        Program("nginx", conda_forge("nginx"), "bin/nginx"),
        Program("wrk", conda_forge("wrk"), "bin/wrk"),
        Program("llama-server", conda_forge("llama.cpp=9222"), "bin/llama-server"),
        Program("oldest-llama-server", conda_forge("llama.cpp=5649"), "bin/llama-server", use_path=False),
        NEWEST_LLAMA_SERVER,
        Program("whisper-server", conda_forge("whisper.cpp=1.8.3"), "bin/whisper-server", use_path=False),
        Program("oldest-ollama", conda_forge("ollama=0.5.12=cpu*"), "bin/ollama", use_path=False),
        Program("ollama", conda_forge("ollama=0.24.0=cpu*"), "bin/ollama", use_path=False),
        VLLM,
        PEFT,
        Program("litellm", python_package("litellm[proxy]==1.108.22"), "bin/litellm", use_path=False),
        Program("llm", python_package("llm-ollama==0.19.1"), "bin/llm", use_path=False),
        Program("cohere", python_package("cohere==7.3.1"), "bin/python", use_path=False),
        Program("lm-eval", python_package("lm-eval==0.4.13"), "bin/lm-eval", use_path=False),
        Program("smg", python_package("smg==1.13.0"), "bin/smg", use_path=False),
        Program("codex", npm_package("@openai/codex@0.177.3"), "node_modules/.bin/codex", use_path=False),
        Program(
            "claude",
            npm_package("@anthropic-ai/claude-code@2.1.358"),
            "node_modules/.bin/claude",
            use_path=False,
        ),
        Program("opencode", npm_package("opencode-ai@1.19.5"), "node_modules/.bin/opencode", use_path=False),
        GO,
        *kind.PROGRAMS,
        *volcano.PROGRAMS,
        go_program("keda-operator", KEDA_MODULE, KEDA, "./cmd/operator", "version.Version", keda.prune),
        go_program("keda-adapter", KEDA_MODULE, KEDA, "./cmd/adapter", "version.Version", keda.prune),
        go_program("keda-webhooks", KEDA_MODULE, KEDA, "./cmd/webhooks", "version.Version", keda.prune),
        go_program(
            "kube-router",
            kube_router.MODULE,
            "2.1.0",
            "./cmd/kube-router",
            "pkg/version.Version",
            kube_router.prune,
            variant="-firewall",
        ),
        go_program(
            "karpenter",
            "sigs.k8s.io/karpenter",
            KARPENTER,
            "./kwok",
            "pkg/operator.Version",
            autoscalers.listen_on_loopback,
        ),
        go_program("kwok", "sigs.k8s.io/kwok", KWOK, "./cmd/kwok", "pkg/consts.Version"),
        go_program(
            "kueue",
            "sigs.k8s.io/kueue",
            KUEUE,
            "./cmd/kueue",
            "pkg/version.GitVersion",
            autoscalers.share_certificate,
        ),
    )
}


class UnknownPart(ValueError):
    """No program has this name."""


def ensure(*names: str, report: Report = print) -> dict[str, Path]:
    """The paths of these programs, installed if necessary. Raises ToolMissing."""
    if unknown := sorted({*names} - {*PROGRAMS}):
        raise UnknownPart(f"there is no program {', '.join(unknown)}; there are {', '.join(PROGRAMS)}")
    return {name: provide(PROGRAMS[name], report) for name in names}


def package_source(package: str, version: str, *, report: Report = print) -> Path:
    """The Python files of a release in the package index. Raises ToolMissing."""
    return provide(Program(package, wheel_sources(f"{package}=={version}"), package, use_path=False), report)


def keda_source(*, report: Report = print) -> Path:
    """KEDA's module with its CRDs and manifests, read-only."""
    return go_source(KEDA_MODULE, KEDA, report=report)


def go_source(module: str, version: str, *, report: Report = print) -> Path:
    """Return the read-only folder of a Go module. Raises ToolMissing."""
    try:
        return module_folder(module, version, report)
    except ToolError as error:
        raise ToolMissing(f"the source of {module} is missing: {error}") from error
