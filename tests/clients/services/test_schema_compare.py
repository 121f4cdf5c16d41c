"""`corelog schema compare`"""

import json
import re

from tests.clients.security.secured import write_properties
from tests.clients.services.nodes import PASSWORDS
from tests.clients.services.test_advice import paste
from tests.clients.services.test_cli import (
    ID,
    NOTE,
    fill,
    found,
    has,
    record,
    register,
    schema,
    serving,
)
from tests.clients.suite.report import expect


def differences(node, old, *flags, **options):
    report = found(node, "compare", "--old", old, *flags, code=10, **options)
    return {(it["kind"], it["subject"], it["version"]): it for it in report["differences"]}


def altered(node, change):
    """The node's registry, whose responses pass through `change(request, status, body)`."""

    def respond(request, body):
        response = node.registry.request(request.command, request.path, body)
        answer = response.status, response.json
        return change(request, *answer) or answer

    return serving(respond)


def test_each_difference_is_named(site):
    old, new = site.node("compare-old"), site.node("compare-new")
    fill(old)
    url = old.registry.url
    assert ("missing_context", ":.other:", None) in differences(new, url)
    schema(new, "import", "-", input=schema(old, "export", "-").stdout)
    has(schema(new, "compare", "--old", url).stdout, "8 versions of 7 subjects", "no difference")
    has(schema(old, "compare", "--old", url, code=2).stderr, "both registries")

    reference = {"name": "Part", "subject": "gaps", "version": 2}
    edits = {"gaps/versions/2": {"id": 99}, "a-whole/versions/1": {"references": [reference]},
             "proto/versions/1": {"schema": "message X {}"},
             "contract/versions/1": {"ruleSet": None},
             "gaps/versions/3": {"schema": json.dumps(json.loads(record(NOTE)), sort_keys=True)}}

    def damage(request, status, body):
        path = request.path.removeprefix("/subjects/").split("?")[0]
        if (request.command, path) == ("POST", "z-part"):
            return 404, {"error_code": 40403, "message": "Schema not found"}
        return path in edits and (status, body | edits[path])

    with altered(new, damage) as damaged:
        expect(set(differences(new, url, url=damaged)),
               {("id", "gaps", 2), ("references", "a-whole", 1), ("schema", "proto", 1),
                ("metadata", "contract", 1), ("lookup", "z-part", 1)}, "the contents")

    for node in (old, new):
        schema(node, "mode", "--set", "readwrite")
        register(node, node.name, record(ID))
    register(old, "z-part", record(ID, NOTE, name="Part"))
    register(new, "gaps", '"int"')
    schema(old, "delete", "contract")
    schema(old, "level", "a $(b)", "--set", "none")
    schema(new, "mode", "proto", "--unset")
    new.registry.put("/config/:.other:", {"normalize": False}).ok()
    settings = {("level", "a $(b)", None), ("mode", "proto", None)}
    rest = {("missing_subject", old.name, None), ("extra_subject", new.name, None),
            ("missing_version", "z-part", 2), ("extra_version", "gaps", 4),
            ("deleted", "contract", 1), ("config", ":.other:", None)}
    listed = differences(new, url, "--also", "a $(b)")
    expect(set(listed), settings | rest, "the differences")
    for key in settings:
        paste(new, re.search("`(corelog .*)`", listed[key]["remedy"])[1])
    expect(set(differences(new, url, "--also", "a $(b)")), rest, "after the remedies")
    for node in (old, new):
        for name, target in (("gaps", "proto"), ("contract", "nothing")):
            node.registry.put(f"/config/{name}", {"alias": target}).ok()
    expect(set(differences(new, url)), rest, "with versions behind aliases")


def test_a_default_level_and_two_logins(site):
    old = site.node("compare-default", {"schema.compatibility.level": "FULL"})
    new, logins = site.node("compare-secured", is_secured=True), set()
    for node in (old, new):
        node.registry.post("/subjects/t-value/versions", {"schema": record(ID)}).ok()
    ours, theirs = site.directory / "compare-ours", site.directory / "compare-theirs"
    write_properties(ours, {"basic.auth.user.info": f"admin:{PASSWORDS['admin']}"})
    write_properties(theirs, {"bearer.auth.token": "old"})

    def guard(request, *_):
        logins.add(login := request.headers["Authorization"])
        return login != "Bearer old" and (401, {"error_code": 401, "message": "Unauthorized"})

    with altered(old, guard) as url:
        flags = "--command-config", ours, "--old-config", theirs
        has(schema(new, "compare", "--old", url, *flags[:2], code=1).stderr, url, "--old-config")
        listed = differences(new, url, *flags)
        expect(list(listed), [("level", None, None)], "one difference for all subjects")
        name, level = re.search(r"set (\S+)=(\w+)", listed["level", None, None]["remedy"]).groups()
        new.kill()
        new.configure({name: level, "schema.validate.fields": "true"})
        new.start()
        assert new.registry.get("/config").ok()["validateFields"]
        assert found(new, "compare", "--old", url, *flags)["is_same"]
    expect(logins, {None, "Bearer old"}, "the logins at the old registry")


def test_the_password_of_the_environment_is_not_for_the_old_registry(site):
    theirs, logins = site.directory / "compare-no-password", []
    write_properties(theirs, {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
                              "sasl.username": "old"})

    def refuse(request, _):
        logins.append(request.headers["Authorization"])
        return 401, {"error_code": 401, "message": "Unauthorized"}

    with serving(refuse) as url:
        done = schema(site.plain, "compare", "--old", url, "--old-config", theirs, code=2,
                      CORELOG_SASL_PASSWORD="new")
    has(done.stderr, str(theirs), "sasl.password")
    expect(logins, [], "the logins at the old registry")
