"""`./dev release`: everything that a release consists of, as files in a folder; `--upload` publishes them."""

import argparse
import os
import sys
from collections.abc import Sequence
from pathlib import Path

from noctaya_engine.catalogue import GIT, REGISTRY, ROOT
from noctaya_parts.commands import ToolError, exit_code, probe

from noctaya_release.destination import EXAMPLE, Destination
from noctaya_release.registry import Registry
from noctaya_release.release import make_files, make_images, upload
from noctaya_release.repository import Repository, check_tag


def parse(arguments: Sequence[str] | None = None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./dev release", description=__doc__)
    parser.add_argument("folder", nargs="?", type=Path, default=ROOT / "dist", help="default: dist")
    parser.add_argument("--only", choices=("images", "files"), help="images, or charts, wheels and checksums")
    parser.add_argument("--upload", action="store_true", help="push the images and charts of the folder")
    parser.add_argument("--registry", help=f"instead of that of the repository's owner: {EXAMPLE}")
    parser.add_argument("--plain-http", action="store_true", help="the registry speaks HTTP without TLS")
    return parser.parse_args(arguments)


def main(arguments: Sequence[str] | None = None) -> int:
    return exit_code("./dev release", lambda: release(parse(arguments)))


def release(options: argparse.Namespace) -> None:
    folder: Path = options.folder.resolve()
    check_tag(os.environ)
    repository = Repository.of(os.environ, remote=probe(*GIT, "config", "--get", "remote.origin.url"))
    if options.registry:
        repository = Repository(repository.url, Destination.parse(options.registry))
    unpublished = str(repository.registry) == REGISTRY
    if options.upload and unpublished:
        raise ToolError(f"this clone is not from GitHub, so it has no registry: add --registry={EXAMPLE}")
    if options.upload:
        upload(folder, repository, Registry(repository.registry, plain_http=options.plain_http))
        return
    if options.only != "files":
        make_images(folder)
    if options.only != "images":
        make_files(folder, repository)
    if unpublished:
        print(f"{folder} has the release for no registry; to publish it, make it with --registry={EXAMPLE}")
    else:
        print(f"{folder} has the release for {repository.registry}; `./dev release --upload` publishes it")


if __name__ == "__main__":
    sys.exit(main())
