"""The versions that tests run against; variables select others."""

import os

KUBERNETES = os.environ.get("NOCTAYA_KUBERNETES") or "1.34"
KEDA = os.environ.get("NOCTAYA_KEDA") or "2.20.2"
KEDA_MODULE = "github.com/kedacore/keda/v2"
KIND = "0.33.0"
KIND_MODULE = "sigs.k8s.io/kind"
KIND_NODE = "kindest/node:v1.37.0@sha256:a1ed56cfb0e7b93589bdf97c8cd566405a265939e3620fc4f5de89adff580ae5"
"""The official node image that this version of kind takes by default."""
KARPENTER = "1.14.1"
KWOK = "0.8.0"
KUEUE = "0.17.0"
VOLCANO = "1.14.1"
VOLCANO_MODULE = "volcano.sh/volcano"
