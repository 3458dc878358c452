"""P16: the first token through a remote fallback while the model is at zero."""

from __future__ import annotations

import ssl
from statistics import median

import httpx
import trustme

from ..figures import percentile, written
from ..finding import Headline
from ..lab import Lab
from ..peers import start_gateway, start_nginx
from ..request import API_KEY, MODEL, first_token


def first_token_added(lab: Lab) -> None:
    authority, trusted, certificate = trustme.CA(), lab.folder / "ca.pem", lab.folder / "provider.pem"
    authority.cert_pem.write_to_path(trusted)
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(certificate)
    stub = lab.start_stub()
    provider = f"https://127.0.0.1:{start_nginx(lab, stub, certificate=certificate).port}"
    (folder := lab.folder / "services").mkdir()
    (folder / "chat.yaml").write_text("name: chat\nbackendEndpoints: []\nfallback: hosted\n")
    (folder / "hosted.yaml").write_text(
        f"name: hosted\nmodels: [{MODEL}]\nremoteUrl: {provider}/v1\nengineApiKeyFile: {lab.key_file}\n"
    )
    gateway = start_gateway(lab, stub, NOCTAYA_SERVICES_DIR=str(folder), SSL_CERT_FILE=str(trusted))
    tls, key = ssl.create_default_context(cafile=trusted), {"Authorization": f"Bearer {API_KEY}"}
    direct, through = (
        lab.stack.enter_context(httpx.Client(base_url=url, headers=key, verify=tls, trust_env=False))
        for url in (provider, gateway.url)
    )
    # The first pair opens the connections, and is left out.
    _, *pairs = (
        (first_token(direct, MODEL) * 1000, first_token(through, "chat") * 1000)
        for _ in range(1 + lab.pick(quick=100, full=500))
    )
    added = [ours - theirs for theirs, ours in pairs]
    beside = f"the fallback, asked directly: {written(median(theirs for theirs, _ in pairs))} ms"
    headline = Headline("Time added to the first token through a fallback", beside)
    lab.at_most("p50 grows by <= 10 ms", median(added), 10, "ms", headline=headline)
    lab.finding.note("p99 of the added time", f"{written(percentile(added, 99))} ms")
