"""Notices that an engine which was planned for accelerators has become ready on the CPU."""

from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.cpu_only import cpu_only_line
from noctaya_core.engine.settings import CommandLine

from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.log_tail import read_beginning
from noctaya_cli.local.replicas.replica import Replica
from noctaya_cli.models.engines import keeps_weights_in_ram
from noctaya_cli.views.local_remedies import LOCAL_REMEDIES
from noctaya_cli.views.processor import cpu_problem


def check_processor(plan: ServicePlan, replica: Replica) -> str:
    """Set the `cpu_line` of a ready replica. Return a warning if that is news."""
    container = plan.container
    line = CommandLine((*container.command, *container.arguments), dict(container.environment))
    description = plan.endpoint.served.description
    # The GPU of a Mac has the vendor `cpu`.
    is_for_cpu = plan.turns.vendor == Vendor.CPU and not description.device_memory
    if is_for_cpu or replica.cpu_line or keeps_weights_in_ram(line):
        return ""
    replica.cpu_line = cpu_only_line(read_beginning(replica.log, start=replica.log_start))
    if not replica.cpu_line:
        return ""
    problem = cpu_problem(replica.cpu_line)
    action = LOCAL_REMEDIES[problem.reason].action.replace("SERVICE", plan.name)
    return f"{problem.message}. {action}"
