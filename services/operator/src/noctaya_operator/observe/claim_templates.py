"""The services' ResourceClaimTemplates. They are watched only once a service has one."""

from __future__ import annotations

from collections.abc import Mapping

from noctaya_api.conditions import StepReason
from noctaya_core.cluster.dra import SelectorError, of_class, whole_request
from noctaya_core.cluster.sharing import CLAIM_NAME

from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError, Forbidden, KindAbsent, NotFound
from noctaya_operator.kube.objects import Object, key_of
from noctaya_operator.kube.reflector import Reflector
from noctaya_operator.kube.resources import CLAIM_TEMPLATES, DEVICE_CLASSES
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.observe.caches import BY_SERVICE, OURS, service_of
from noctaya_operator.observe.devices import read_devices
from noctaya_operator.plan.accelerators import DeviceClaim, claimed_template
from noctaya_operator.plan.error import PlanError, StepFailed
from noctaya_operator.watched import Watched


class ClaimTemplates:
    """Starts the reflector of the templates when it is first needed, and reads its cache."""

    def __init__(self, client: KubeClient, reflector: Reflector) -> None:
        self._client = client
        self.reflector = reflector
        reflector.cache.add_index(BY_SERVICE, lambda template: [str(service_of(template))])

    async def of_service(self, watched: Watched, claim: DeviceClaim | None) -> dict[ObjectRef, Object]:
        """The cached templates of a service. Raises PlanError or StepFailed if it needs one in vain."""
        key = key_of(watched.service)
        if claim is None:
            former = claimed_template(watched.deployment or {})
            if former.startswith(f"{key.name}-{CLAIM_NAME}-"):
                self.reflector.needed.set()  # to delete it after the rollout
        elif not self.reflector.synced.is_set() or self.reflector.absent:
            await self._check_access(claim.template)
            self.reflector.needed.set()
        cached = self.reflector.cache.by_index(BY_SERVICE, str(key))
        return {ObjectRef(CLAIM_TEMPLATES, key_of(template)): template for template in cached}

    async def whole_devices(self, service: ServiceObjects) -> Mapping[str, int]:
        """Read what a missing template must ask for to get whole devices. Raises StepFailed."""
        claim = service.plan.device_claim
        if claim is None or claim.capacity or claim.template in service.objects:
            return {}
        try:
            device_class = await self._client.get(DEVICE_CLASSES, "", claim.device_class)
            devices, _ = await read_devices(self._client)
            return whole_request(of_class(device_class, list(devices.values())))
        except (Forbidden, NotFound, SelectorError):
            return {}  # `noctaya doctor` reports each of these
        except ApiError as error:
            raise StepFailed(StepReason.DEVICE_CLAIM, claim.template, error) from error

    async def _check_access(self, template: ObjectRef) -> None:
        try:
            await self._client.list(CLAIM_TEMPLATES, template.key.namespace, label_selector=OURS, limit=1)
        except KindAbsent as error:
            raise PlanError(
                StepReason.DEVICE_CLAIM,
                f"the runtime's deviceClassName needs {CLAIM_TEMPLATES.api_version}, which this cluster "
                "does not serve; use Kubernetes 1.34 or later, or a runtime with resourceName",
            ) from error
        except Forbidden as error:
            raise PlanError(
                StepReason.DEVICE_CLAIM,
                f"the runtime's deviceClassName needs the operator's rights to {CLAIM_TEMPLATES}; upgrade "
                "its chart, or add get, list, watch, create and delete to its role",
            ) from error
        except ApiError as error:
            raise StepFailed(StepReason.DEVICE_CLAIM, template, error) from error
