"""Labels and annotations for everything that is made for an LLMService or an LLMGateway."""

from __future__ import annotations

import re
from typing import Annotated, ClassVar, Final

from pydantic import BeforeValidator, Field

from noctaya_api.names import GROUP
from noctaya_api.v1alpha1.base import KubeModel, Rule
from noctaya_api.v1alpha1.scalars import _without_nulls

RECORD: Final = f"{GROUP}/common-metadata"
"""The annotation in which the operator stores the commonMetadata that an object was given, as JSON."""
MAX_KEYS: Final = 32

_WORD: Final = "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
_DNS_LABEL: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_KEY: Final = f"^({_DNS_LABEL}([.]{_DNS_LABEL})*/)?{_WORD}$"
_LONGEST_KEY: Final = 253
_DOMAINS: Final = (
    "noctaya.io|kubernetes.io|k8s.io|x-k8s.io|keda.sh",
    # Scheduling, devices and container runtimes
    "karpenter.sh|volcano.sh|kai.scheduler|run.ai|yunikorn.apache.org|koordinator.sh",
    "nvidia.com|amd.com|huawei.com|hami.io|cri-o.io|nri.io",
    # Networks
    "istio.io|linkerd.io|kuma.io|cilium.io|projectcalico.org|cncf.io|ovn.org|metallb.io|tailscale.com",
    # Identities, secrets and injected containers
    "amazonaws.com|k8s.aws|google.com|gke.io|azure.com|azure.workload.identity|openshift.io|spiffe.io",
    "hashicorp.com|banzaicloud.io|cert-manager.io|dapr.io|opentelemetry.io",
    # Tools that copy, delete or exempt objects, or run commands in Pods
    "argoproj.io|fluxcd.io|helm.sh|velero.io|k8up.io|kyverno.io|gatekeeper.sh|emberstack.com|mittwald.de",
)
"""With their subdomains. The operator would lend its rights to a tenant who sets such a key."""
_BARE_KEYS: Final = "pod-template-hash|controller-revision-hash|controller-uid|job-name|aadpodidbinding"
_RUNTIMES: Final = "io.kubernetes|io.katacontainers|io.cilium|dev.gvisor"
_RESERVED: Final = f"(^|.)({'|'.join(_DOMAINS)})/|^({_BARE_KEYS})$|^({_RUNTIMES}).".replace(".", "[.]")
_DESCRIPTIVE: Final = "^app[.]kubernetes[.]io/(component|instance|part-of|version)$"


def is_key(key: str) -> bool:
    """Tell whether a text can be the key of a label or an annotation."""
    return len(key) <= _LONGEST_KEY and re.fullmatch(_KEY, key) is not None


def is_reserved(key: str) -> bool:
    """Tell whether a key steers Noctaya, Kubernetes or a well-known controller."""
    return bool(re.search(_RESERVED, key)) and not re.search(_DESCRIPTIVE, key)


def _key_rules(field: str) -> tuple[Rule, Rule]:
    each = f"!has(self.{field}) || self.{field}.all"
    return (
        Rule(
            cel=f"{each}(key, size(key) <= {_LONGEST_KEY} && key.matches('{_KEY}'))",
            holds=lambda metadata: all(map(is_key, getattr(metadata, field))),
            message=f"{field} must have keys such as team or example.com/cost-centre",
        ),
        Rule(
            cel=f"{each}(key, !key.matches('{_RESERVED}') || key.matches('{_DESCRIPTIVE}'))",
            holds=lambda metadata: not any(map(is_reserved, getattr(metadata, field))),
            message=f"{field} must not have keys that steer Noctaya, Kubernetes or another controller",
        ),
    )


_Label = Annotated[str, Field(max_length=63, pattern=f"^({_WORD})?$")]
_Text = Annotated[str, Field(max_length=1024)]
_Labels = Annotated[dict[str, _Label], Field(max_length=MAX_KEYS), BeforeValidator(_without_nulls)]
_Annotations = Annotated[dict[str, _Text], Field(max_length=MAX_KEYS), BeforeValidator(_without_nulls)]


class CommonMetadata(KubeModel):
    """Labels and annotations that describe objects, such as a cost centre."""

    rules: ClassVar = (*_key_rules("labels"), *_key_rules("annotations"))

    labels: _Labels = Field(
        default_factory=dict,
        exclude_if=lambda value: not value,
        description="Labels to add. Put a value that looks like a number in quotes.",
    )
    annotations: _Annotations = Field(
        default_factory=dict, exclude_if=lambda value: not value, description="Annotations to add."
    )
