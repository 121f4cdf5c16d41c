"""`corelog schema register` and `check` for files with imports."""

import base64
import json
import subprocess

from tests.clients.security.secured import write_properties
from tests.clients.services.nodes import PASSWORDS
from tests.clients.services.test_cli import ID, NOTE, found, has, record, register, schema
from tests.clients.services.test_serializers import PYTHON, adapter
from tests.clients.suite.report import expect


def proto(body, *imports):
    return 'syntax = "proto3";\n' + "".join(f'import "{it}";\n' for it in imports) + body


def money(fields):
    return {"lib/money.proto": proto(f"message Money {{ {fields} }}")}


def using(name, *types):
    return record(*({"name": f"f{at}", "type": it} for at, it in enumerate(types)), name=name)


SHOP = money("int32 cents = 1;") | {
    "line.proto": proto("message Line { Money price = 1; }", "lib/money.proto"),
    "a-order.proto": proto(
        "message Order { Line line = 1; Money total = 2; google.protobuf.Timestamp at = 3; }",
        "line.proto", "google/protobuf/timestamp.proto", "lib/money.proto"),
}
RICHER = money("int32 cents = 1; string currency = 2;")


def write(site, name, files):
    directory = site.directory / f"files-{name}"
    for path, text in files.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_text(text)
    return directory


def states(node, *arguments, **options):
    """`SUBJECT=STATE` in the order of the output, without contexts."""
    listed = found(node, *arguments, **options)["schemas"]
    return " ".join(f"{it['subject'].split(':')[-1]}={it['state']}" for it in listed)


def stored(node, context):
    return node.registry.get(f"/schemas?subjectPrefix=:.{context}:").ok()


def test_a_directory_is_checked_registered_and_evolved(site):
    skipped = {"google/protobuf/timestamp.proto": "?", ".git/a.proto": "?", "README": "?"}
    node, shop = site.plain, write(site, "shop", SHOP | skipped)
    (shop / "loop").symlink_to(".")
    (shop / ".#line.proto").symlink_to("nowhere")
    (shop / "line.proto").write_text(SHOP["line.proto"], encoding="utf-16", newline="\r\n")
    flags = "--dir", shop, "--context", "shop", "--subject", "t-value=a-order.proto"
    for changes, command, state, count in (
            ({}, "check", "new", 0), ({}, "register", "registered", 3),
            ({}, "register", "unchanged", 3), (RICHER, "check", "changed", 3),
            ({}, "register", "registered", 6), ({}, "check", "unchanged", 6)):
        write(site, "shop", changes)
        expected = f"lib/money.proto={state} line.proto={state} t-value={state}"
        expect(states(node, command, *flags), expected, command)
        expect(len(stored(node, "shop")), count, f"the versions after {command}")
    shown = found(node, "show", ":.shop:t-value")
    expect([it["version"] for it in shown["references"]], [2, 2], "the imports' versions")

    # Without their files, imports are the subjects of their names.
    alone = write(site, "alone", {"o.proto": SHOP["a-order.proto"]})
    one = "register", ":.shop:t-value", alone / "o.proto"
    expect(found(node, *one)["id"], shown["id"], "without an include path")
    expect(states(node, *one, "-I", alone), "t-value=unchanged", "with one")
    pins = [f"--reference={name}={name}@1" for name in ("line.proto", "lib/money.proto")]
    expect([it["version"] for it in found(node, *one, "-I", shop, *pins)["schemas"]], [1], "pinned")
    has(schema(node, *one, "-I", shop, "--reference=x=line.proto", code=2).stderr, "imports `x`")
    has(schema(node, "check", ":.none:t", alone / "o.proto", code=10).stderr,
        "line.proto, lib/money.proto", "--include")
    has(schema(node, "register", "t", shop, code=1).stderr, "--dir")
    expect(states(node, "check", "--dir", shop / "lib", "-I", shop, "--context", ".shop"),
           "lib/money.proto=unchanged", "a part of the include path")


def test_an_import_may_be_a_subject_of_the_same_command(site):
    order = {"o.proto": proto("message O { Money total = 1; }", "money.proto")}
    for version, files in enumerate((money("int32 cents = 1;"), RICHER), 1):
        shop = write(site, "renamed", order | files)
        schema(site.plain, "register", "--dir", shop, "--context", "renamed",
               "--subject=t-value=o.proto", f"--subject=money.proto={shop}/lib/../lib/money.proto")
        (reference,) = found(site.plain, "show", ":.renamed:t-value")["references"]
        expect(reference["version"], version, "the import's version")


def test_confluents_serializer_finds_the_files(site):
    node, shop = site.plain, write(site, "serializer", SHOP)
    listed = found(node, "register", "files-value", shop / "a-order.proto", "-I", shop)["schemas"]
    protoc = [PYTHON, "-m", "grpc_tools.protoc", "--include_imports", f"-I{shop}"]
    subprocess.run([*protoc, f"-o{shop}/set", "a-order.proto"], check=True)
    with adapter("python", shop / "set") as python:
        written = python.call("write", url=node.registry.url, login="a:b", format="PROTOBUF", id=0,
                              topic="files", message="Order", value={}, schema=None, mode="find")
    expect(int.from_bytes(base64.b64decode(written["payload"])[1:5]), listed[-1]["id"], "the id")


def test_avro_types_are_found_across_files(site):
    unit = {"type": "enum", "name": "Unit", "symbols": ["EUR"]}
    node, types = site.plain, write(site, "avro", {
        "a.avsc": using("shop.Order", ["null", "Order", "Line"], "lib.Unit", "lib.Money"),
        "b.avsc": using("shop.Line", {"type": "array", "items": "lib.Money"}, "lib.Known"),
        "c/d.avsc": "// A comment\n" + using("lib.Money", unit),
        "events.avsc": '["shop.Order", "shop.Line"]',
    })
    register(node, ":.types:lib.Known", record(ID, name="lib.Known"))
    flags = "--dir", types, "--context", "types", "--subject", f"e-value={types}/events.avsc"
    for command, state in (("check", "new"), ("register", "registered"), ("register", "unchanged")):
        expected = [f"{it}={state}" for it in ("lib.Money", "shop.Line", "shop.Order", "e-value")]
        expect(states(node, command, *flags).split(), expected, command)


def test_one_fault_registers_nothing(site):
    node = site.plain
    write(site, "outside", {"x.proto": proto("")})
    for index, (files, code, *words) in enumerate((
        ({"x.proto": proto("", "y.proto"), "y.proto": proto("", "x.proto")}, 10, "y.proto -> "),
        ({"x.proto": proto("", "x.proto")}, 10, "cycle"),
        ({"x.avsc": using("X", "Y"), "y.avsc": using("Y", "X")}, 10, "cycle", "blocked"),
        ({"x.proto": proto("", "m.proto", "n.proto")}, 10, "`m.proto` is not", "`n.proto` is not"),
        ({"x.proto": proto("", "../files-outside/x.proto")}, 10, "not in the include path"),
        ({"x.proto": proto("message X { Typo a = 1; }", "line.proto")}, 10, "Typo"),
        ({"x.proto": proto("message {")}, 10, "would refuse"),
        ({"x.avsc": using("X"), "y.avsc": using("a-b.Y", "X")}, 10, "a-b"),
        ({"x.avsc": record(ID), "y.avsc": record(NOTE)}, 1, "x.avsc and", "subject `:.bad:Order`"),
        ({"x.avsc": "{"}, 1, "x.avsc is no schema"),
    )):
        flags = "--dir", write(site, f"bad-{index}", SHOP | files), "--context", "bad"
        for done in (schema(node, "check", *flags, code=code),
                     schema(node, "register", *flags, code=1)):
            has(done.stdout + done.stderr, *words)
        expect(stored(node, "bad"), [], f"the versions after {files}")


def test_a_lenient_subject_takes_a_file_with_new_imports(site):
    files = write(site, "lenient", {"x.avsc": using("X"), "y.avsc": using("a-b.Y", "X")})
    site.plain.registry.put("/config/:.lenient:", {"validateNewSchemas": False}).ok()
    expect(states(site.plain, "register", "--dir", files, "--context", "lenient"),
           "X=registered a-b.Y=registered", "the states")


def test_a_predicted_verdict_is_the_registrys(site):
    """The context `real` has the changed import, and so tests the importing file itself."""
    node, verdicts = site.plain, set()

    def whole(**types):
        fields = ({"name": name, "type": kind} for name, kind in types.items())
        return {"w.avsc": record({"name": "p", "type": "Part"}, *fields, name="Whole")}

    def configure(context, level):
        node.registry.put(f"/config/:.{context}:Whole", {"compatibility": level}).ok()

    for context in ("predicted", "real"):
        configure(context, "NONE")
        for kind in ("string", "long"):
            files = write(site, "verdicts", whole(n=kind) | {"p.avsc": record(ID, name="Part")})
            schema(node, "register", "--dir", files, "--context", context)
    write(site, "verdicts", {"p.avsc": record(ID, NOTE, name="Part")})
    schema(node, "register", ":.real:Part", files / "p.avsc")
    for level, kind, code in (
            ("NONE", "null", 0), ("BACKWARD", "double", 0), ("BACKWARD", "int", 10),
            ("FORWARD", "int", 0), ("FORWARD", "double", 10), ("FULL", "long", 0),
            ("FULL", "int", 10), ("FULL", "double", 10), ("FULL_TRANSITIVE", "long", 10)):
        write(site, "verdicts", whole(n=kind))
        reasons = []
        for context in ("predicted", "real"):
            configure(context, level)
            part, last = found(node, "check", "--dir", files, "--context", context,
                               code=code)["schemas"]
            verdicts.add((context, part["state"]))
            reasons.append(last["reasons"])
        expect(*reasons, f"{kind} under {level}")
    expect(verdicts, {("predicted", "changed"), ("real", "unchanged")}, "the import's states")
    for number, code in ((1, 10), (2, 0)):
        schema(node, "check", f":.predicted:Whole@{number}", files / "w.avsc", "-I", files,
               code=code)


def test_a_missing_right_or_a_mode_registers_nothing(site):
    node, shop = site.secured, write(site, "rights", SHOP)
    write_properties(shop / "login", {"basic.auth.user.info": f"frank:{PASSWORDS['frank']}"})
    flags = "--dir", shop, "--context", "rights", "--command-config", shop / "login"
    grants = [("--operation", operation, "--topic", prefix, "--prefixed")
              for operation, prefix in (("describe", ":.rights:"), ("write", ":.rights:l"))]
    for grant in grants:
        node.allow("frank", *grant)
    node.registry.put("/mode/:.rights:line.proto", {"mode": "READONLY"}).ok()
    schema(node, "check", *flags)
    has(schema(node, "register", *flags, code=1).stdout,
        "The mode is READONLY", "lacks Write on the topic ':.rights:a-order.proto'")
    expect(stored(node, "rights"), [], "the versions")
    for grant in grants:
        node.cli("acl", "remove", "--principal", "frank", *grant)


def test_data_is_no_json_schema(site):
    export = json.dumps({"corelogSchemaExport": 1, "configs": {}, "modes": {}, "versions": []})
    for text, advice in (('{\n  "amount": 12.50\n}', "--format json"), (export, "schema import")):
        file = write(site, "data", {"record.json": text}) / "record.json"
        for command in ("check", "register"):
            has(schema(site.plain, command, "files-data", file, code=1).stderr, str(file), advice)
        schema(site.plain, "register", "files-data", file, "--format", "json")
