"""Sphinx: the pages of the repository as a site with search that needs no network.

`python -m sphinx -W -c tools/site . build/docs`: a warning is an error, such as a link that leads nowhere or
a page that is in no section of the navigation.
"""

from __future__ import annotations

import gc
import re
from functools import cache
from pathlib import Path
from posixpath import relpath
from typing import Any

from sphinx.addnodes import toctree
from sphinx.application import Sphinx

REPOSITORY = Path(__file__).parents[2]

project = html_title = "Noctaya"
author = copyright = "The Noctaya authors"
extensions = ["myst_parser", "sphinx_reredirects"]
root_doc = "README"
exclude_patterns = [".*", "**/.*", "build", "**/node_modules"]
html_theme = "furo"
html_copy_source = html_show_sphinx = False
myst_heading_anchors = 6
highlight_language = "text"
smartquotes = False

NAVIGATION = {
    "Start": "getting-started cluster guides/gpu-machine guides/existing-cluster questions",
    "Guides": "guides/add-models guides/from-ollama guides/from-llama-swap guides/from-vllm-or-kubeai "
    "guides/clients guides/coding-agents guides/keys "
    "guides/service guides/share-a-gpu guides/gpu-nodes guides/schedulers "
    "guides/rented-gpus guides/eks guides/eks-auto-mode guides/gke "
    "guides/aks guides/fallbacks guides/busy-models guides/many-models guides/other-platforms "
    "guides/cold-starts guides/usage guides/slow-or-failed guides/manifests guides/own-weights "
    "guides/fine-tunes "
    "guides/updates guides/offline",
    "Concepts": "concepts/runs concepts/engine-choice concepts/states concepts/live-changes concepts/turns "
    "concepts/access concepts/cache concepts/deploying",
    "Operate": "operate/install operate/upgrade operate/older-versions operate/expose operate/security "
    "operate/monitoring operate/reliability operate/platform",
    "Judge": "architecture comparison performance limits",
    "Reference": "reference/README reference/* /examples/** /charts/** /SECURITY /CHANGELOG",
    "Internals": "internals/README /CONTRIBUTING internals/* decisions/README decisions/0* "
    "/services/** /libs/** /e2e/** /tools/** /proto/**",
}
"""Pages below docs, or below the root."""

MOVED = {
    "e2e/agents": "e2e/real_clients/agents",
    "e2e/apiserver": "e2e/control_plane/apiserver",
    "e2e/autoscalers": "e2e/control_plane/autoscalers",
    "e2e/bench": "tools/benchmark",
    "e2e/charts": "e2e/control_plane/charts",
    "e2e/cluster": "e2e/support/cluster",
    "e2e/engine": "tools/images",
    "e2e/engines": "e2e/real_engines",
    "e2e/kind": "e2e/containers/kind",
    "e2e/model_hub": "e2e/support/model_hub",
    "e2e/model_servers/stub": "e2e/support/model_stub",
    "e2e/monitoring": "e2e/control_plane/monitoring",
    "e2e/parts": "tools/programs",
    "e2e/release": "tools/release",
    "e2e/scenarios": "e2e/full_cluster",
    "e2e/security": "e2e/control_plane/security",
    "e2e/wake": "e2e/control_plane/wake",
}
"""Folders whose README had another address in a release. The former address leads to the new one."""
redirects = {f"{old}/README": f"{relpath(new, old)}/README.html" for old, new in MOVED.items()}
redirects["docs/guides/recipes"] = "../questions.html"


def setup(app: Sphinx) -> None:
    """Called by Sphinx."""
    gc.set_threshold(100_000)  # the pages' trees stay until the end, so collections find little
    app.connect("source-read", read)
    # Furo's own handler has the priority 500.
    app.connect("html-page-context", skip_furos_sidebar, priority=400)
    app.connect("html-page-context", write_sidebar, priority=600)


def skip_furos_sidebar(_app: Sphinx, _page: str, _template: str, context: dict[str, Any], _: object) -> None:
    """Keep Furo from copying the headings of all pages for each page, which takes half of the build."""
    del context["toctree"]


def write_sidebar(app: Sphinx, page: str, _template: str, context: dict[str, Any], _: object) -> None:
    """Write the navigation as Furo does for a flat list of pages."""
    lines = []
    for section in app.env.tocs[root_doc].findall(toctree):
        caption = f'<span class="caption-text">{section["caption"]}</span>'
        lines += [f'<p class="caption" role="heading">{caption}</p>', "<ul>"]
        for name in section["includefiles"]:
            marks = " current current-page" if name == page else ""
            link = f'<a class="reference internal" href="{context["pathto"](name)}">{title(app, name)}</a>'
            lines.append(f'<li class="toctree-l1{marks}">{link}</li>')
        lines.append("</ul>")
    context["furo_navigation_tree"] = "\n".join(lines)


@cache
def title(app: Sphinx, page: str) -> str:
    """Render a page's title as HTML."""
    return str(app.builder.render_partial(app.env.titles[page])["title"])  # type: ignore[attr-defined]


def read(_: Sphinx, page: str, source: list[str]) -> None:
    """What a forge does by itself: a link to a folder shows its README, or what is in it."""
    folder = (REPOSITORY / page).parent

    def link(match: re.Match[str]) -> str:
        words, target = match.groups()
        if not (folder / target).is_dir():
            return match[0]
        return f"[{words}]({target}/README.md)" if (folder / target / "README.md").exists() else words

    source[0] = re.sub(r"\[([^\[\]]+)\]\(([^()#:\s]+)\)", link, source[0])
    if source[0].startswith("# Moved\n"):  # a former address stays out of the navigation and the search
        source[0] = f"---\norphan: true\nnosearch: true\n---\n{source[0]}"
    if page == root_doc:
        for caption, names in NAVIGATION.items():
            pages = "\n".join(name[1:] if name[0] == "/" else f"docs/{name}" for name in names.split())
            source[0] += (
                f"\n```{{toctree}}\n:hidden:\n:glob:\n:maxdepth: 1\n:caption: {caption}\n\n{pages}\n```\n"
            )
