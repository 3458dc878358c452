"""Installs Chromium if it is missing, and prints its path."""

import argparse
import sys

from noctaya_kit import Unavailable
from noctaya_parts import ToolError

from noctaya_browser.chromium import ensure_chromium

if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    try:
        print(ensure_chromium())
    except (ToolError, Unavailable) as error:
        sys.exit(f"chromium: {error}")
