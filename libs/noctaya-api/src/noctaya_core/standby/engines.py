"""Which families of engines can sleep, and how each vendor names a device."""

from collections.abc import Mapping
from typing import Final

from noctaya_api.messages.standby import DeviceQuery
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_core.engine.families import FAMILIES
from noctaya_core.standby.sleep import SleepTraits

KEY_FLAG: Final = "--api-key"
SLEEP_TRAITS: Final[Mapping[Family, SleepTraits]] = {
    family: traits.sleep for family, traits in FAMILIES.items() if traits.sleep
}

CPU: Final = DeviceQuery(id="cpu")
_RENDER_NODES: Final = DeviceQuery(nodes="/dev/dri/renderD*")
DEVICES: Final[Mapping[Vendor, DeviceQuery]] = {
    # One way for each vendor: two engines that named one device differently would take different locks.
    Vendor.NVIDIA: DeviceQuery(
        command=("nvidia-smi", "--query-gpu=uuid", "--format=csv,noheader"),
        selector="CUDA_VISIBLE_DEVICES",
        selector_env={"CUDA_DEVICE_ORDER": "PCI_BUS_ID"},
        memory_command=(
            "nvidia-smi",
            "--id={id}",
            "--query-gpu=memory.used",
            "--format=csv,noheader,nounits",
        ),
    ),
    Vendor.AMD: _RENDER_NODES,
    Vendor.INTEL: _RENDER_NODES,
    Vendor.ASCEND: DeviceQuery(nodes="/dev/davinci[0-9]*"),
    Vendor.CPU: CPU,
}
