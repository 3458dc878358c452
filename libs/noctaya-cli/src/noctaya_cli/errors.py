"""The errors that end a command: of a model, an option, a run or a cluster."""

PER_MODEL = (
    "Each model has its own engine and args in the models file: `noctaya add MODEL -- ARGS`, "
    "then `noctaya run`"
)


class ModelUnavailable(Exception):
    """`reason` is the prewarm agent's word for the cause, such as NotFound; `message` is for the user."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message


class OptionError(Exception):
    """Something the user gave can't work; the message may have several lines, one a problem."""


class ClusterError(Exception):
    """The cluster can't be reached or answered with something that can't be used."""


class NoCluster(ClusterError):
    """This machine is not set up for any cluster: no kubeconfig, or no Kubernetes client."""


class NoKubeconfig(NoCluster):
    """No kubeconfig was named, and there is none in the usual place: this user may have no cluster."""


class NotAllowed(ClusterError):
    """The user has no right to this."""


class NotThere(ClusterError):
    """The object, or its kind, does not exist."""


class Outdated(ClusterError):
    """Somebody else changed the object first."""


class Unreachable(ClusterError):
    """The API server can't connect to a Pod."""


class Silent(Unreachable):
    """A request to a Pod has timed out."""


class IsAdapter(OptionError):
    """A source that was taken for a model holds a LoRA adapter."""
