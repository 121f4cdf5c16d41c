"""Schemathesis against the OpenAPI documents of both services.

OPENAPI_EXAMPLES=N is the long form: every phase, with N examples an operation. OPENAPI_SEED
chooses other examples.
"""

import json
import os
import pathlib
import subprocess
import sys

from tests.clients.services.nodes import PASSWORDS
from tests.clients.suite.report import expect

HERE = pathlib.Path(__file__).resolve().parent
EXAMPLES, SEED = os.environ.get("OPENAPI_EXAMPLES"), os.environ.get("OPENAPI_SEED", "1")
QUICK = ["--phases", "examples,fuzzing", "--max-examples", "3"]
SCHEMAS = {
    "AVRO": json.dumps({"type": "record", "name": "R", "fields": []}),
    "JSON": json.dumps({"type": "object"}),
    "PROTOBUF": 'syntax = "proto3"; message R {}',
}


def explore(node, service, **known):
    """`known` has what exists on the node, for the variables in the service's configuration."""
    child = node.child()
    command = [pathlib.Path(sys.executable).with_name("schemathesis"), "--no-color"]
    command += ["--config-file", HERE / f"openapi/{service}.toml"]
    command += ["run", f"{node.web(service).url}/openapi.json", "--seed", SEED]
    command += ["--max-examples", EXAMPLES] if EXAMPLES else QUICK
    variables = os.environ | known | {"PASSWORD": PASSWORDS["admin"], "NO_PROXY": "127.0.0.1"}
    variables["SCHEMATHESIS_HOOKS"] = str(HERE / "openapi/hooks.py")
    status = subprocess.run(command, cwd=node.site.directory, env=variables).returncode
    expect(status, 0, f"the status of Schemathesis with the seed {SEED}")
    expect(node.child(), child, "the process of the services")
    expect([line for line in node.logged().splitlines() if " ERROR " in line], [], "errors")


def test_registry(site):
    node = site.node("openapi-registry", is_secured=True)
    for kind, text in SCHEMAS.items():
        body = {"schema": text, "schemaType": kind}
        guid = node.registry.post(f"/subjects/{kind}/versions", body).ok()["guid"]
    explore(node, "registry", GUID=guid)


def test_rest(site):
    node = site.node("openapi-rest", is_secured=True)
    cluster = node.rest.get("/v3/clusters").ok()["data"][0]["cluster_id"]
    node.cli("topic", "create", "known")
    node.cli("produce", "known", input="a record\n")
    instance = {"name": "known", "consumer.request.timeout.ms": 10}
    node.rest.post("/consumers/known", instance).ok()
    path = "/consumers/known/instances/known/subscription"
    node.rest.post(path, {"topics": ["known"]}).ok(204)
    explore(node, "rest", CLUSTER_ID=cluster)
