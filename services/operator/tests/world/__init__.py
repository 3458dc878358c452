"""A simulated cluster around the real operator, gateways and KEDA. README.md says how to use it."""

from noctaya_kit.simulation.processes import simulated

from world.kubernetes.state import GPU, Node, Pod
from world.outside import Adapter, Defect, Image, Weights
from world.programs.client import Answer
from world.script import World

__all__ = ["GPU", "Adapter", "Answer", "Defect", "Image", "Node", "Pod", "Weights", "World", "simulated"]
