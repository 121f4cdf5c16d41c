"""The exceptions to Schemathesis's checks that its configuration cannot express."""

import schemathesis
from schemathesis.core.failures import AcceptedNegativeData
from schemathesis.openapi.checks import UseAfterFree


@schemathesis.hook
def filter_failure(context, failure, case, response):
    return not (is_ignored_force(failure, case, response) or asks_for_deleted(failure, case))


def asks_for_deleted(failure, case):
    """These parameters of the registry include what is deleted softly."""
    flags = (str((case.query or {}).get(name)).lower() for name in ("deleted", "deletedOnly"))
    return isinstance(failure, UseAfterFree) and "true" in flags


def is_ignored_force(failure, case, response):
    """A null mode ignores `force`, since programs written against 0dccbc55 may send any value.

    OpenAPI cannot make a parameter's type depend on the body, so the document says it in words.
    """
    return (
        isinstance(failure, AcceptedNegativeData)
        and case.operation.label in ("PUT /mode", "PUT /mode/{subject}")
        and response.status_code == 200
        and isinstance(case.body, dict)
        and case.body.get("mode", "") is None
        and (case.query or {}).get("force", "") not in ("", "true", "false")
        and invalid_parts(case) == ["query"]
    )


def invalid_parts(case):
    return [part.value for part, made in case.meta.components.items() if made.mode.is_negative]
