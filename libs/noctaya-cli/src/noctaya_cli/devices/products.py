"""Facts about accelerators by product name, for tools and node labels that state only the name."""

import re
from typing import Final, NamedTuple

from noctaya_api.v1alpha1.vendor import Vendor

_MI300_TARGET: Final = "gfx942"


class Product(NamedTuple):
    """A row of the table. Zero and empty values are unknown."""

    pattern: str = ""
    """Whole words of the name, in lower case and separated by spaces."""
    gigabytes: int = 0
    """Advertised memory; the least, where there are several variants."""
    capability: tuple[int, ...] = ()
    gfx: str = ""
    shares_host_memory: bool = False


PRODUCTS: Final = (
    # NVIDIA, with the host's memory
    Product("gb10", 0, (12, 1), shares_host_memory=True),
    Product("thor", 0, (11, 0), shares_host_memory=True),
    Product("orin", 0, (8, 7), shares_host_memory=True),
    Product("xavier", 0, (7, 2), shares_host_memory=True),
    Product("nvgpu|jetson|tegra", shares_host_memory=True),
    # NVIDIA, for servers
    Product("k80", 12, (3, 7)),
    Product("m60", 8, (5, 2)),
    Product("p100", 16, (6, 0)),
    Product("p4", 8, (6, 1)),
    Product("p40", 24, (6, 1)),
    Product("v100s?", 16, (7, 0)),
    Product("t4g?", 16, (7, 5)),
    Product("a[18]00", 40, (8, 0)),
    Product("a30", 24, (8, 0)),
    Product("a2|a16", 16, (8, 6)),
    Product("a10g?", 24, (8, 6)),
    Product("a40", 48, (8, 6)),
    Product("l4", 24, (8, 9)),
    Product("l20|l40s?", 48, (8, 9)),
    Product("h100 nvl", 94, (9, 0)),
    Product("h[18]00", 80, (9, 0)),
    Product("h20|gh200", 96, (9, 0)),
    Product("h200", 141, (9, 0)),
    Product("g?b200", 180, (10, 0)),
    Product("g?b300", 268, (10, 3)),
    Product("rtx pro (server )?6000", 96, (12, 0)),
    # NVIDIA, for desktops. Their variants differ too much in memory.
    Product(r"gtx 10\d0", 0, (6, 1)),
    Product(r"gtx 16\d0|rtx 20[678]0|quadro rtx|titan rtx", 0, (7, 5)),
    Product(r"rtx 30[5-9]0|rtx a\d+", 0, (8, 6)),
    Product(r"rtx 40[5-9]0|rtx \d+ (sff )?ada", 0, (8, 9)),
    Product(r"rtx 50[5-9]0|rtx pro \d+", 0, (12, 0)),
    # AMD, with the host's memory. The driver gives most of them no name, so their PCI device IDs count too.
    Product("80[456]0s|strix halo|gfx1151|0x1586", gfx="gfx1151", shares_host_memory=True),
    Product("8[89]0m|gfx1150|0x150e", gfx="gfx1150", shares_host_memory=True),
    Product("7[468]0m|gfx1103|0x(15bf|15c8|190[01])", gfx="gfx1103", shares_host_memory=True),
    Product("gfx90[29c]|0x(15d[8d]|15e7|163[68]|164c)", shares_host_memory=True),
    Product("gfx103[3567]|0x(13c0|1435|1506|163f|164[de]|1681)", shares_host_memory=True),
    Product("gfx115[23]|0x(1114|1902)", shares_host_memory=True),
    Product("mi300a|0x74a0", gfx="gfx942", shares_host_memory=True),
    # AMD
    Product("mi100", 32, gfx="gfx908"),
    Product("mi210|mi250x?", 64, gfx="gfx90a"),  # an MI250 is two such devices
    Product("mi300x", 192, gfx="gfx942"),
    Product("mi325x?", 256, gfx="gfx942"),
    Product("mi35[05]x", 288, gfx="gfx950"),
    Product("rx 7900|w7[89]00", gfx="gfx1100"),
    Product("rx 9070|r9700", gfx="gfx1201"),
)
"""The first row that matches counts."""


def find_product(name: str) -> Product:
    """The row for a name such as `Tesla-V100-SXM2-32GB` or `nvidia-l4`; an empty one if there is none."""
    words = " ".join(re.findall("[a-z0-9]+", name.lower()))
    return next((row for row in PRODUCTS if re.search(rf"\b({row.pattern})\b", words)), Product())


def is_ryzen(vendor: Vendor | None, product: Product) -> bool:
    """Tell whether a product is the GPU in one of AMD's processors for desktops and laptops."""
    return vendor is Vendor.AMD and product.shares_host_memory and product.gfx != _MI300_TARGET


def memory_by_name(name: str) -> int:
    """Bytes that the name states or that the table has for it; 0 if unknown."""
    product = find_product(name)
    # The last figure counts: in A100-SXM4-40GB-MIG-1g.5gb it is that of the slice.
    stated = [int(figure) for figure in re.findall(r"(?<!\d)(\d{1,4})gb\b", name.lower())]
    if "gh200" in name.lower():
        stated = []  # "GH200 480GB" names the CPU's memory
    # Drivers offer about 7 % less than the advertised GiB, which is the advertised figure in GB.
    return (stated or [product.gigabytes])[-1] * 10**9


def parse_version(text: str) -> tuple[int, ...]:
    """The leading numbers of a version such as `580.65.06`; empty for other text."""
    found = re.match(r"[0-9]{1,6}(\.[0-9]{1,6}){0,3}", text.strip())
    return tuple(map(int, found[0].split("."))) if found else ()
