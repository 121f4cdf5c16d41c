"""The table of rights, read from docs/reference/acls.md, and the principals of the matrix."""

import functools
import pathlib
import re

PAGE = pathlib.Path(__file__).resolve().parents[4] / "docs/reference/acls.md"
OPERATIONS = dict(
    All=2,
    Read=3,
    Write=4,
    Create=5,
    Delete=6,
    Alter=7,
    Describe=8,
    ClusterAction=9,
    DescribeConfigs=10,
    AlterConfigs=11,
    IdempotentWrite=12,
    CreateTokens=13,
    DescribeTokens=14,
)
TYPES = dict(Topic=2, Group=3, Cluster=4, TransactionalId=5, DelegationToken=6, User=7)
APPLICABLE = dict(
    Topic="Read Write Create Delete Alter Describe DescribeConfigs AlterConfigs",
    Group="Read Delete Describe DescribeConfigs AlterConfigs",
    Cluster="Create Delete Alter Describe ClusterAction DescribeConfigs AlterConfigs "
    "IdempotentWrite",
    TransactionalId="Write Describe",
    DelegationToken="Describe",
    User="CreateTokens DescribeTokens",
)
RIGHTS = [(operation, kind) for kind, names in APPLICABLE.items() for operation in names.split()]
DENY, ALLOW = 2, 3
LITERAL, PREFIXED = 3, 4
HIDDEN = "hidden"  # everybody is denied everything on topics, groups and ids with this prefix


@functools.cache
def rows():
    """The rights of each API on a broker: those of the columns for requests and elements."""
    found = {}
    for apis, *columns in re.findall(r"(?m)^\| (`\w+`.*?) \|(.*?)\|(.*?)\|.*\|$", PAGE.read_text()):
        rights = re.findall(r"(\w+) on (\w+)", " ".join(columns))
        found |= dict.fromkeys(re.findall(r"`(\w+)`", apis), rights)
    assert {right for rights in found.values() for right in rights} <= set(RIGHTS)
    return found


def only(right):
    """The principal that has this right on all resources of its type, and no other."""
    return "only" + "".join(right)


def denied(right):
    """The principal that is allowed everything, and denied this right."""
    return "denied" + "".join(right)


def acl(user, right, permission, name="*", pattern=LITERAL):
    operation, kind = right
    return dict(
        ResourceType=TYPES[kind],
        ResourceName="kafka-cluster" if kind == "Cluster" else name,
        ResourcePatternType=pattern,
        Principal=f"User:{user}",
        Host="*",
        Operation=OPERATIONS[operation],
        PermissionType=permission,
    )


def acls():
    """The ACLs of all principals."""
    for user in ("all", *map(denied, RIGHTS)):
        yield from (acl(user, ("All", kind), ALLOW) for kind in TYPES)
    for right in RIGHTS:
        yield acl(only(right), right, ALLOW)
        yield acl(denied(right), right, DENY)
    for kind in ("Topic", "Group", "TransactionalId"):
        yield acl("*", ("All", kind), DENY, HIDDEN, PREFIXED)


def principals(rights):
    return ["none", *map(only, rights), *map(denied, rights), "all"]


PRINCIPALS = principals(RIGHTS)
