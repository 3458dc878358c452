"""The fields that change little in the simulated cluster. Each group is edited at once, in one story."""

from __future__ import annotations

_RESOURCES = {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"cpu": "1", "memory": "512Mi"}}
_METADATA = {"labels": {"team": "search"}, "annotations": {"owner": "search"}}
_PROBE = {"httpGet": {"path": "/health", "port": "http"}, "periodSeconds": 5, "failureThreshold": 60}
_LIMITS = {"requestsPerMinute": 600, "concurrentRequests": 20}

KEYS = {"secretRef": {"name": "keys", "key": "key"}}
NEW_KEYS = {"secretRef": {"name": "new-keys", "key": "key"}, "limits": _LIMITS}

OF_THE_ENDPOINT = {
    "endpoint.openAICompatible": False,
    "endpoint.maxQueue": 50,
    "endpoint.resources": _RESOURCES,
    "endpoint.isolateEngine": True,
    "endpoint.cors.origins": ["https://example.com"],
    "endpoint.coldStart": {"heartbeatInterval": "20s", "heartbeats": False, "progress": True},
    "endpoint.streamUsage": "never",
    "endpoint.stallTimeout": "5m",
    "endpoint.accessLog": "none",
}
OF_SCALING = {
    "scaling.metric": "load",
    "scaling.concurrency": 8,
    "scaling.activationTimeout": "8m",
    "scaling.scaleUpStabilization": "30s",
    "scaling.scaleDownStabilization": "10m",
}
OF_TURNS = {
    "scaling.priority": 1,
    "scaling.minRunTime": "30s",
    "scaling.maxWait": "30s",
    "scaling.yieldAfterIdle": "20s",
    "scaling.yieldTimeout": "10m",
}
OF_THE_CACHE = {"cache.size": "80Gi", "cache.retain": True}
OF_THE_SOURCE = {
    "model.source": {
        "uri": "s3://bucket/model",
        "secretRef": {"name": "s3"},
        "endpoint": "https://s3.example.com",
        "region": "eu-west-1",
        "files": {"include": ["*"], "exclude": ["*.bin"]},
    },
    "cache.prewarmTimeout": "1h",
}
OF_THE_SERVICES_POD = {
    "runtime.argsOverride": ["--max-model-len", "8192"],
    "runtime.files": {"chat.jinja": "Hello"},
    "resources": {"cpu": "2", "cpuLimit": "4", "memory": "16Gi"},
    "scaling.drainTimeout": "3m",
    "cache.kernels": False,
    "commonMetadata": _METADATA,
    "podTemplate": {"metadata": {"annotations": {"scraped": "true"}}},
}
OF_THE_RUNTIMES_POD = {
    "container.command": ["vllm", "serve"],
    "container.args": ["{{ .Model.Path }}", "--port", "8001"],
    "container.env": [{"name": "VLLM_LOGGING_LEVEL", "value": "DEBUG"}],
    "container.port": {"name": "http", "containerPort": 8001},
    "accelerator.tolerations": [{"key": "spot", "operator": "Exists"}],
    "health": dict.fromkeys(("readiness", "liveness", "startup"), _PROBE),
    "lifecycle": {
        "terminationGracePeriodSeconds": 60,
        "preStopDrain": True,
        "engineDrains": True,
        "shell": True,
    },
    "podSecurity": {"level": "restricted", "runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 65532},
}
BESIDE_THE_RUNTIMES_POD = {
    "priority": 5,
    "keepImage": True,
    "wakePaths": ["/v1/rank"],
    "allowedAdminPaths": ["/reset_prefix_cache"],
    "accelerator.sharing.supported": True,
    "metrics": {
        "path": "/metrics",
        "port": "http",
        "queueDepth": "waiting",
        "kvCacheUtil": "cache",
        "running": "running",
        "ttft": "ttft",
    },
}
OF_THE_GATEWAY = {
    "replicas": 2,
    "resources": _RESOURCES,
    "aliases": {"assistant": "chat"},
    "cors.origins": ["https://example.com"],
    "accessLog": "none",
    "operationsPort": 9100,
    "commonMetadata": _METADATA,
    "drainTimeout": "3m",
    "imagePullSecrets": [{"name": "registry"}],
}
OF_THE_FALLBACK = {
    "endpoint.fallback": "code",
    "endpoint.fallbackAfter": "10s",
    "endpoint.overflowAfter": "1m",
    "endpoint.requestsToWake": 1,
}
