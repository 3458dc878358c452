"""The manual's table of drivers agrees with the code, and has every image that `deploy` takes or advises."""

import re

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_cli.planner.images import default_image
from noctaya_core.engine.drivers import NEEDS, need_of, official_family
from noctaya_core.engine.families import FAMILIES
from noctaya_pages.commands import REPOSITORY

ROW = re.compile(r"^\| (\*\*)?`(\S+:\S+)`\** \| [^|]+ \| (\d{3}) \| (\d{3}) \|$", re.MULTILINE)
ROWS = ROW.findall((REPOSITORY / "docs/reference/engines.md").read_text(encoding="utf-8"))


def test_each_row_has_the_drivers_that_deploy_demands() -> None:
    assert ROWS
    for _, image, geforce, other in ROWS:
        family = official_family(image)
        assert family is not None, image
        need = need_of(family, FAMILIES[family].image_build(image))
        assert need is not None, image
        assert (need.geforce, need.other) == (int(geforce), int(other)), image


def test_every_advised_image_has_a_row() -> None:
    advised = {need.fallback for needs in NEEDS.values() for need in needs if need.fallback}
    assert advised <= {image for _, image, _, _ in ROWS}


def test_every_default_image_has_a_bold_row() -> None:
    """So a new version of an example fails here, until someone has read which CUDA it is built on."""
    bold = tuple(image for is_bold, image, _, _ in ROWS if is_bold)
    for family in set(Family) - {Family.CUSTOM}:
        image = default_image(family, Vendor.NVIDIA)
        assert not image or image.startswith(bold), image
