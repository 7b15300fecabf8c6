"""The one place that asks which kind of project a command has."""

from collections.abc import Sequence

from topologies.provision.lifecycle.deployment import Deployment
from topologies.provision.lifecycle.program_deployment import ProgramDeployment
from topologies.provision.lifecycle.spec_deployment import SpecDeployment
from topologies.stack.program_project import ProgramProject
from topologies.stack.spec_project import SpecProject
from topologies.stack.stack import Project


def deployment_of(project: Project, name: str | None, options: Sequence[str] = ()) -> Deployment:
    """The deployment that holds the stack `name`. `options` are those for `pulumi up`. Raises UsageError."""
    match project:
        case SpecProject():
            return SpecDeployment(project.stack(name))
        case ProgramProject():
            return ProgramDeployment(project, name, options)
    raise TypeError(f"no deployment is known for {type(project).__name__}")
