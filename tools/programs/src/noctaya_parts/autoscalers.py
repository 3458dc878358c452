"""Two changes that let Karpenter and Kueue run outside a Pod. Neither touches what they decide."""

from pathlib import Path

from .commands import Report, ToolError


def listen_on_loopback(source: Path, report: Report) -> None:
    """Change Karpenter, whose flags take only ports, to serve metrics and probes on loopback."""
    report("Karpenter is compiled to listen on loopback")
    _replace(source / "pkg/operator/operator.go", 'Sprintf(":%d"', 'Sprintf("127.0.0.1:%d"')


def share_certificate(source: Path, report: Report) -> None:
    """Change Kueue, which needs a certificate below /etc for its metrics, to use that of its webhooks."""
    report("Kueue is compiled to read no certificate below /etc")
    _replace(source / "cmd/kueue/main.go", '"/etc/kueue/metrics/certs"', "cfg.Webhook.CertDir")


def _replace(file: Path, old: str, new: str) -> None:
    text = file.read_text()
    if old not in text:
        raise ToolError(f"{file.name} no longer contains {old}")
    file.write_text(text.replace(old, new))
