"""Deletes the large parts of installed libraries that no service loads.

    trim.py SITE_PACKAGES

Runs in the build stage of an image with nothing but the interpreter.
"""

import shutil
import sys
from pathlib import Path

AWS_SERVICES = {"s3", "signin", "sso", "sso-oidc", "sts"}
"""S3, and the services that botocore asks for credentials."""


def main(packages: Path) -> None:
    """Trim the libraries that are installed in `packages`."""
    # The operator speaks raw objects; the client's typed models are 110 MB with bytecode.
    for folder in ("models", "api"):
        for module in packages.glob(f"kubernetes/**/client/{folder}/**/*.py"):
            if module.name != "__init__.py":
                module.unlink()
    for service in packages.glob("botocore/data/*"):
        if service.is_dir() and service.name not in AWS_SERVICES:
            shutil.rmtree(service)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
