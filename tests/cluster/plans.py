"""Says on which clusters a test runs. conftest.py starts them.

    @staged("parking", "corelog", "combined", is_loaded=False)
    def test_write(stage: Stage) -> None: ...

The tests of a file that have the same plan run one after the other on one cluster.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

import pytest

from .launch import ARRANGEMENTS
from .stage import Stage


@dataclass(frozen=True)
class Plan:
    """A stage of this `kind` with these `arguments`.

    `needs` install what its tests need, while there is a network. With `release` the nodes start
    with the binary of that commit.
    """

    name: str
    arguments: dict[str, Any] = field(compare=False)
    kind: type[Stage] = Stage
    needs: Sequence[Callable[[], object]] = field(default=(), compare=False)
    release: str | None = None

    def marks(self, is_quick: bool = False) -> list[pytest.MarkDecorator]:
        group = pytest.mark.xdist_group(f"cluster-{self.name}")
        return [group] if is_quick else [group, pytest.mark.soak]


def on(*plans: Plan) -> pytest.MarkDecorator:
    """Runs a test of the soak once with each plan."""
    cases = [pytest.param(plan, id=plan.name, marks=plan.marks()) for plan in plans]
    return pytest.mark.parametrize("stage", cases, indirect=True)


def staged(name: str, *arrangements: str, quick: bool | str = False, is_checked: bool = True,
           kind: type[Stage] = Stage, needs: Sequence[Callable[[], object]] = (),
           release: str | None = None, **arguments: Any) -> pytest.MarkDecorator:
    """Runs a test once in each of the arrangements, or once if `arguments` describe the nodes.

    The test belongs to the soak, unless `quick` is true or names the arrangement.
    """
    cases = []
    for one in arrangements or [""]:
        plan = Plan(f"{name}-{one}" if one else name,
                    {**ARRANGEMENTS[one], **arguments} if one else arguments, kind, needs, release)
        marks = plan.marks(quick in (True, one)) + ([] if is_checked else [pytest.mark.unchecked])
        cases.append(pytest.param(plan, id=plan.name, marks=marks))
    return pytest.mark.parametrize("stage", cases, indirect=True)
