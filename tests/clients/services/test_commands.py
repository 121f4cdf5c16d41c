"""The command line inside the console: its rights, its input, and its view of the controllers."""

import json
import os

from tests.clients.suite.report import eventually, expect, side_by_side
from tests.cluster.ports import free_port

RECORD = json.dumps({"type": "record", "name": "R", "fields": [{"name": "id", "type": "long"}]})
EXTREMES = (
    *("", "0", "-1", "2147483647", "-2147483648", "9223372036854775807", "-9223372036854775808"),
    *("18446744073709551615", "9223372036854775807d", "@9223372036854775807", "@-106751991167d"),
    *("9999-12-31T23:59:60Z", "\0", "é" * 20_000, "(" * 5_000),
)
# Each `{}` gets each of EXTREMES.
TEMPLATES = (
    "acl explain --host={} -- u read topic:t",
    "acl list --topic={}",
    "acl explain --member-of={} -- u read topic:t",
    "client list --rows={}",
    "client list --group={}",
    "cluster activity --since={}",
    "cluster activity --rows={}",
    "cluster balance --dry-run --throttle={}",
    "cluster changes --since={}",
    "cluster changes --until={}",
    "cluster changes --before={}",
    "cluster elect --dry-run --partition={} extreme",
    "config get broker -- {}",
    "config set --dry-run topic extreme retention.ms={}",
    "consume --from={} extreme",
    "consume --to={} extreme",
    "consume --count={} extreme",
    "consume --newest={} extreme",
    "consume --max-field-bytes={} extreme",
    "consume --filter=value~{} extreme",
    "export --prefix={}",
    "group describe -- {}",
    "group redrive --dry-run --count={} g",
    "group reset --dry-run --topic=extreme --to={} g",
    "produce --timestamp={} extreme",
    "produce --partition={} extreme",
    "produce --max-line-bytes={} extreme",
    "quota set --dry-run --user=u producer_byte_rate={}",
    "schema show -- s@{}",
    "schema list -- {}",
    "topic delete-records --dry-run --before={} extreme",
    "topic list --unused={}",
    "transaction abort --start-offset={} extreme 0",
    "transaction list --longer-than={}",
)


def post(node, args, user="admin", **fields):
    return node.web("console", user).post("/api/command", {"args": args} | fields)


def run(node, line, code=0, **options):
    """The values of a command that must end with `code`, or its error if it has one."""
    response = post(node, line.split(" "), **options)
    expect(response.status, 200, f"{line}: {response.body}")
    *lines, end = map(json.loads, response.body.splitlines())
    assert code is None or end["exit"] == code, f"{line}: {end} after {lines}"
    return end.get("error") or [one["value"] for one in lines if "value" in one]


def kinds(status):
    return sorted(finding["kind"] for finding in status["findings"] if finding["is_fault"])


def test_each_broker_applies_the_callers_rights(site):
    node = site.cluster[0]
    run(node, "topic create acting-commands --partitions=3")
    for partition in range(3):
        run(node, f"produce acting-commands --partition={partition}", input=f"{partition}\n")
    node.allow("erin", "--operation", "describe", "--topic", "acting-commands")
    for one in site.cluster:
        eventually(lambda at=one: "acting-commands" in at.cli("acl", "list"), True, "the ACL")
    for partition in range(3):
        line = f"consume acting-commands --partition={partition}"
        expect([it["value"] for it in run(node, line)], [str(partition)], "the records")
        assert "`consume` needs READ on the topic" in run(node, line, 1, user="erin")
    for line in ("cluster status", "cluster drain 2", "cluster balance --dry-run", "user list"):
        assert "CLUSTER_AUTHORIZATION_FAILED" in run(node, line, 1, user="nobody"), line
    expect(run(node, "schema list", user="nobody"), [[]], "the subjects")


def test_input_replaces_files_and_no_variable_counts(site):
    closed = f"127.0.0.1:{free_port()}"
    variables = {
        "CORELOG_BOOTSTRAP": closed,
        "CORELOG_SCHEMA_REGISTRY_URL": f"http://{closed}",
        "CORELOG_COMMAND_CONFIG": str(site.directory / "absent"),
        "CORELOG_NEW_PASSWORD": "of the server",
    }
    node = site.node("variables", {"schema.registry.listener": "off"}, True, starts=False)
    node.broker.environment = os.environ | variables
    node.start()
    assert "the password is empty" in run(node, "user add zoe", 2)
    run(node, "user add --password-file=- zoe", input="of zoe\n")
    node.web("console", None).with_password("zoe", "of zoe").get("/api/jobs").ok()
    run(node, "topic create t")
    run(node, "config set topic t --file=-", input="retention.ms=1234\n")
    assert "1234" in node.cli("config", "get", "topic", "t")
    expect(run(node, "schema register s -", input=RECORD)[0]["version"], 1, "the version")
    assert "add --yes" in run(node, "schema delete s --permanent", 1, input="delete\n")
    expect(kinds(run(node, "cluster status")[0]), [], "the faults of a single node")
    for line, why in (
        (f"config set topic t --file={node.file}", "reads no file"),
        (f"topic list --bootstrap={closed}", "does not take --bootstrap"),
        (f"config check {node.file}", "does not run"),
    ):
        assert why in post(node, line.split(" ")).error(400), line
    assert "of zoe" not in node.logged() and "corelog:" not in node.logged()


def test_extreme_values_do_not_end_the_services(site):
    node = site.plain
    run(node, "topic create extreme --partitions=1")
    run(node, "produce extreme", input="a\n")
    child = node.child()

    def attempt(template):
        for value in EXTREMES:
            response = post(node, [word.format(value) for word in template.split()], input="b\n")
            has_ended = response.status == 400 or b'"exit"' in response.body.splitlines()[-1]
            assert has_ended, f"{template} with {value[:30]}: {response.body[-300:]}"

    side_by_side([lambda it=template: attempt(it) for template in TEMPLATES])
    expect(node.child(), child, "the process of the services")


def test_a_cancelled_reassignment_ends(site):
    node = site.cluster[0]
    run(node, "topic create throttled --partitions=1 --replication-factor=1")
    run(node, "produce throttled", input=f"{'x' * 100_000}\n" * 50)
    web = node.web("console")
    args = ["topic", "alter", "throttled", "--replication-factor=3", "--throttle=1KiB"]
    connection, headers = web.connect(), dict(web.headers) | {"Content-Type": "application/json"}
    connection.request("POST", "/api/command", json.dumps({"args": args}), headers)
    lines = map(json.loads, connection.getresponse())
    job = next(lines)["job"]
    next(line for line in lines if "reassigning" in line.get("note", ""))
    web.delete(f"/api/jobs/{job}").ok()
    *_, end = lines
    assert "cancelled" in end["error"].lower(), end
    run(node, "cluster balance --cancel")
    run(node, "topic delete throttled")


def test_controllers_with_their_own_login_are_asked(site):
    """Only nodes have a certificate for the controllers."""
    keystore = site.pki.issue("voter", "/CN=node", "ca")

    def settings(node):
        return {
            "listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT,"
            "CONTROLLER:SSL",
            "listener.name.controller.ssl.client.auth": "required",
            "ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": keystore,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": site.pki.ca,
        }

    first, second, third = site.new_cluster("voters", settings)
    # The first node's settings no longer name the third voter, which only the quorum then does.
    first.kill()
    servers = ",".join(f"127.0.0.1:{node.ports['controller']}" for node in (first, second))
    del first.broker.settings["controller.quorum.voters"]
    first.broker.settings["controller.quorum.bootstrap.servers"] = servers
    first.start()
    first.cli("topic", "create", "t", "--partitions=3")
    eventually(lambda: run(first, "cluster status", None)[0]["findings"], [], "the findings")
    assert run(first, "cluster drain 3")[0]["safe_to_stop"]
    assert run(first, "cluster undrain 3")[0]["was_drained"]
    run(first, "cluster balance")

    def faults():
        at_terminal = json.loads(first.attempt("cluster", "status", "-o", "json").stdout)
        found = kinds(run(first, "cluster status", None)[0])
        return "voter_silent" in found and found == kinds(at_terminal)

    def has_one_vote():
        text = str(run(first, "cluster status", None))
        refusal = f"node 3: 127.0.0.1:{third.ports['controller']} refuses connections"
        return "1 of 3 voters can vote" in text and refusal in text

    third.kill()
    eventually(faults, True, "the same faults as at a terminal")
    second.kill()
    eventually(has_one_vote, True, "the answer of the last controller")
