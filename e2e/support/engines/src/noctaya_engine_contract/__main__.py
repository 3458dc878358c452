"""Installs the engines and fetches their weights, so that this counts against no test's time limit."""

import argparse
import sys
from concurrent.futures import ThreadPoolExecutor

from noctaya_parts import ensure
from noctaya_parts.commands import exit_code, say
from noctaya_small_models.catalogue import EMBEDDER, MODELS, RERANKER, ensure_model

from .families import FAMILIES


def prepare() -> None:
    with ThreadPoolExecutor() as pool:
        downloads = [pool.submit(ensure_model, model) for model in (*MODELS.values(), EMBEDDER, RERANKER)]
        ensure(*(family.program for family in FAMILIES), report=say)
        for download in downloads:
            download.result()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="noctaya_engine_contract", description=__doc__)
    parser.parse_args()
    sys.exit(exit_code(parser.prog, prepare))
