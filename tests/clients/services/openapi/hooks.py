"""The exception to Schemathesis's checks that its configuration cannot express."""

import schemathesis
from schemathesis.openapi.checks import UseAfterFree


@schemathesis.hook
def filter_failure(context, failure, case, response):
    """These parameters of the registry include what is deleted softly."""
    flags = (str((case.query or {}).get(name)).lower() for name in ("deleted", "deletedOnly"))
    return not (isinstance(failure, UseAfterFree) and "true" in flags)
