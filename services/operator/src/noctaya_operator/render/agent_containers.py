"""The containers of the prewarm agent and of the registry client, for the Job and for a replica's Pod.

Credentials are mounted, never arguments or environment.

An OCI artifact first goes into a scratch volume. The ORAS client copies it as an OCI image layout, which the
agent then verifies blob by blob. Its login is made by the agent from the pull Secret, which alone sees the
Secret: all plain forms are understood, a credential helper is refused by name, and the client gets nothing
but the one entry it needs.

Before the pull the agent fetches the manifest and refuses what it could not use. The client doesn't show how
far it is, so beside the pull a sidecar of the agent compares what has arrived with that manifest.
"""

from __future__ import annotations

from typing import Final

from noctaya_api import names
from noctaya_api.duration import format_duration_ns
from noctaya_api.model_source import Scheme
from noctaya_core.engine.plan import EnvEntry

from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.cache import DEFAULT_CACHE_SIZE
from noctaya_operator.plan.prewarm import REVISION_ARG, Prewarm
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import security
from noctaya_operator.render.pod_parts import (
    AGENT,
    CACHE_VOLUME,
    MODEL_SECRET,
    agent_container,
    container_port,
    env_list,
    own_resources,
    secret_volume,
    volume_mount,
)

SCRATCH: Final = "tmp"
_HUB_ENV: Final = ("HF_TOKEN", "HUGGING_FACE_HUB_TOKEN", "HF_ENDPOINT")
_MODELSCOPE_ENV: Final = ("MODELSCOPE_API_TOKEN", names.ENV_MODELSCOPE_DOMAIN, names.ENV_MODELSCOPE_ENDPOINT)
PROXY_ENV: Final = ("HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "ALL_PROXY")
DOWNLOAD_ENV: Final = frozenset({*_HUB_ENV, *_MODELSCOPE_ENV, *PROXY_ENV, *map(str.lower, PROXY_ENV)})
"""The runtime's variables that say how to reach a hub: a download needs it as the engine does."""
_FROM_ELSEWHERE: Final = frozenset({"secretKeyRef", "configMapKeyRef"})

STAGING: Final = "oci-staging"
REGISTRY_AUTH: Final = "oci-registry-auth"
REGISTRY_CA: Final = "oci-registry-ca"
REGISTRY_LOGIN: Final = "oci-registry-login"
LAYOUT: Final = f"{names.STAGING_MOUNT}:artifact"
"""The layout and the name of the artifact in it."""
MANIFEST: Final = f"{names.STAGING_MOUNT}/.noctaya-manifest.json"
"""Beside what belongs to the layout."""
CONFIG: Final = "config.json"
CA_DIR: Final = "/var/run/noctaya/registry-ca"
CA_FILE: Final = f"{CA_DIR}/{names.MODEL_CA_KEY}"
LOGIN_FILE: Final = f"{names.REGISTRY_LOGIN_DIR}/{CONFIG}"


def agent(plan: ServicePlan, prewarm: Prewarm, *, prune: bool = False, scratch: str = SCRATCH) -> Object:
    """Render the container that downloads the weights, or unpacks a pulled artifact."""
    place = ["--source", plan.source.canonical_uri, "--target", prewarm.target, "--marker", prewarm.marker]
    mounts = [volume_mount(CACHE_VOLUME, names.CACHE_MOUNT, read_only=False)]
    mounts.append(volume_mount(scratch, "/tmp", read_only=False))  # noqa: S108
    if prewarm.staged:
        args = ["stage", "--from", names.STAGING_MOUNT, *place]
        mounts.append(volume_mount(STAGING, names.STAGING_MOUNT))
    else:
        args = ["download", *place, *_selection(plan, prewarm)]
        if prewarm.secret:
            mounts.append(volume_mount(MODEL_SECRET, names.MODEL_SECRET_DIR))
    env = _env(plan, prewarm)
    if prune:
        # Agents before 0.10 ignore the variable. With `--prune` they would delete before they ask the source.
        env += env_list({names.ENV_PREWARM_PRUNE: "true"})
    return {
        "name": names.CONTAINER_PREWARM,
        "image": plan.defaults.images.prewarm,
        "command": [AGENT],
        "args": args,
        "env": env,
        "ports": [container_port(names.HTTP_PORT_NAME, names.PREWARM_PORT)],
        "resources": own_resources("transfer"),
        # A process that hangs is started anew, and resumes.
        "livenessProbe": {
            "httpGet": {"path": names.PATH_HEALTHZ, "port": names.PREWARM_PORT},
            "initialDelaySeconds": 10,
            "periodSeconds": 20,
            "timeoutSeconds": 5,
            "failureThreshold": 6,
        },
        "securityContext": security.RESTRICTED_CONTAINER,
        "volumeMounts": mounts,
    }


def resolver(plan: ServicePlan, prewarm: Prewarm) -> Object:
    """Render the container that finds the revision, and fails where a replica's download would."""
    args = ["resolve", "--source", plan.source.canonical_uri, "--room", _room(plan)]
    container = agent(plan, prewarm)
    mounts = container["volumeMounts"]
    if prewarm.staged:
        args += _registry_args(plan, prewarm.secret)
        mounts += _login_mounts(prewarm.secret)
        container["env"] += env_list({names.ENV_PREWARM_CA_FILE: CA_FILE} if prewarm.secret else {})
    else:
        args += _selection(plan, prewarm)
    mounts = [mount for mount in mounts if mount["name"] not in {CACHE_VOLUME, STAGING}]
    return container | {"args": args, "volumeMounts": mounts}


def _selection(plan: ServicePlan, prewarm: Prewarm) -> list[str]:
    """List the arguments that say which files of which revision are wanted."""
    args = [word for glob in prewarm.files.include for word in ("--include", glob)]
    args += [word for glob in prewarm.files.exclude for word in ("--exclude", glob)]
    args += plan.serving.download_args
    return [*args, REVISION_ARG + prewarm.revision] if prewarm.revision else args


def _env(plan: ServicePlan, prewarm: Prewarm) -> list[Object]:
    source, given = plan.source, plan.service.spec.model.source
    values: dict[str, str] = {}
    if not prewarm.staged:
        values = dict(source.env)
        if prewarm.secret:
            values[names.ENV_PREWARM_SECRET_DIR] = names.MODEL_SECRET_DIR
            values[names.ENV_PREWARM_CA_FILE] = f"{names.MODEL_SECRET_DIR}/{names.MODEL_CA_KEY}"
        if source.endpoint:
            values[names.ENV_PREWARM_ENDPOINT] = source.endpoint
        if source.scheme is Scheme.S3 and given is not None and given.region:
            values[names.ENV_PREWARM_REGION] = given.region
    if (timeout := plan.service.spec.cache.prewarm_timeout) is not None:
        values[names.ENV_PREWARM_DEADLINE] = format_duration_ns(timeout.nanoseconds)
    if prewarm.repairs:
        values[names.ENV_PREWARM_REPAIR] = "true"
        # Requests wait, so a source that is down has to show soon. The Job goes on trying.
        values[names.ENV_PREWARM_RETRY_LIMIT] = "30s"
    if prewarm.served_revision:
        values[names.ENV_PREWARM_SERVED_REVISION] = prewarm.served_revision
    inherited = [entry for entry in plan.serving.env if entry["name"] not in values and reaches_hub(entry)]
    return [*env_list(values), *map(dict, inherited)]


def reaches_hub(entry: EnvEntry) -> bool:
    """Whether a variable of the engine says how to reach a hub, and means the same in another Pod."""
    portable = not entry.get("valueFrom") or not _FROM_ELSEWHERE.isdisjoint(entry["valueFrom"])
    return portable and entry["name"] in DOWNLOAD_ENV


def pull_containers(plan: ServicePlan, secret: str, *, follow: bool = True) -> list[Object]:
    """List the init containers that pull an artifact, in order. `follow` adds the sidecar for progress."""
    progress = [_follow(plan)] if follow else []
    return [*login_containers(plan, secret), _check(plan, secret), *progress, _pull(plan, secret)]


def login_containers(plan: ServicePlan, secret: str) -> list[Object]:
    """List the init containers that a request to a registry needs before it."""
    return [_login(plan)] if secret else []


def staging_volume(plan: ServicePlan) -> Object:
    """Render the Job's volume for a pull. An artifact larger than the cache ends the Pod, not the node."""
    return {"name": STAGING, "emptyDir": {"sizeLimit": _room(plan)}}


def secret_volumes(prewarm: Prewarm) -> list[Object]:
    """List the volumes with the source's credentials."""
    if not prewarm.secret:
        return []
    if not prewarm.staged:
        return [secret_volume(MODEL_SECRET, prewarm.secret)]
    return [
        secret_volume(REGISTRY_AUTH, prewarm.secret, {".dockerconfigjson": CONFIG}),
        secret_volume(REGISTRY_CA, prewarm.secret, {names.MODEL_CA_KEY: names.MODEL_CA_KEY}, optional=True),
        {"name": REGISTRY_LOGIN, "emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}},
    ]


def _room(plan: ServicePlan) -> str:
    return plan.cache.size if plan.cache is not None else DEFAULT_CACHE_SIZE


def _login(plan: ServicePlan) -> Object:
    config, source = f"{names.REGISTRY_AUTH_DIR}/{CONFIG}", plan.source.canonical_uri
    args = ["registry-auth", "--config", config, "--source", source, "--output", LOGIN_FILE]
    return agent_container(plan, names.CONTAINER_REGISTRY_AUTH, args, own_resources("helper")) | {
        "volumeMounts": [
            volume_mount(REGISTRY_AUTH, names.REGISTRY_AUTH_DIR),
            {"name": REGISTRY_LOGIN, "mountPath": names.REGISTRY_LOGIN_DIR},
        ],
    }


def _follow(plan: ServicePlan) -> Object:
    args = ["follow-pull", "--layout", names.STAGING_MOUNT, "--manifest", MANIFEST]
    return agent_container(plan, names.CONTAINER_PULL_PROGRESS, args, own_resources("helper")) | {
        # Beside all that comes after it, and stopped when the agent is done.
        "restartPolicy": "Always",
        "env": [{"name": names.ENV_PREWARM_LISTEN_ADDR, "value": f":{names.PULL_PROGRESS_PORT}"}],
        "ports": [container_port("pull", names.PULL_PROGRESS_PORT)],
        "volumeMounts": [volume_mount(STAGING, names.STAGING_MOUNT)],
    }


def _check(plan: ServicePlan, secret: str) -> Object:
    args = ["check-manifest", "--source", plan.source.canonical_uri, "--layout", names.STAGING_MOUNT]
    args += ["--output", MANIFEST, "--room", _room(plan), *_registry_args(plan, secret)]
    return agent_container(plan, names.CONTAINER_FETCH_OCI_MANIFEST, args, own_resources("helper")) | {
        **({"env": [{"name": names.ENV_PREWARM_CA_FILE, "value": CA_FILE}]} if secret else {}),
        "volumeMounts": _registry_mounts(secret),
    }


def _registry_args(plan: ServicePlan, secret: str) -> list[str]:
    args = ["--plain-http"] if plan.source.endpoint else []
    return [*args, "--config", LOGIN_FILE] if secret else args


def _pull(plan: ServicePlan, secret: str) -> Object:
    args = ["cp", "--no-tty", "--to-oci-layout", plan.source.reference, LAYOUT]
    # It does not start without a home, though it keeps nothing there.
    env: list[Object] = [{"name": "HOME", "value": "/"}]
    if plan.source.endpoint:
        args.append("--from-plain-http")
    if secret:
        args += ["--from-registry-config", LOGIN_FILE]
        # Go takes the authorities of this file beside the system's, and does without a file that is missing.
        env.append({"name": "SSL_CERT_FILE", "value": CA_FILE})
    return {
        "name": names.CONTAINER_PULL_OCI_MODEL,
        "image": plan.defaults.images.oras,
        "env": env,
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "resources": own_resources("transfer"),
        "securityContext": security.RESTRICTED_CONTAINER,
        "args": args,
        "volumeMounts": _registry_mounts(secret),
    }


def _registry_mounts(secret: str) -> list[Object]:
    """The mounts of a container that talks to the registry."""
    return [volume_mount(STAGING, names.STAGING_MOUNT, read_only=False), *_login_mounts(secret)]


def _login_mounts(secret: str) -> list[Object]:
    mounts = [volume_mount(REGISTRY_LOGIN, names.REGISTRY_LOGIN_DIR), volume_mount(REGISTRY_CA, CA_DIR)]
    return mounts if secret else []
