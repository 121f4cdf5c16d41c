"""Seeded pairs of Avro schemas: one schema, and the same after a few edits or with a fault.

A type is a dict with `type` and Avro's attributes, with full names. A use of a named type is
`{"type": "use", "name": ...}`, and a union is `{"type": "union", "branches": ...}`. `spell` then
chooses one of the many texts for such a type.
"""

import copy
import json
import random

PRIMITIVES = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
NAMED = ("record", "error", "enum", "fixed")
NAMESPACES = ("a", "a.b", "shop_1")
TEXTS = ("", "x", 'a "b" \\ /* c */ // d', "Tromsø \u2028 \U0001f600", "\t\n\x01\x7f")
FLOATS = (0, 1, -2, 0.1, 1.5, -0.0, 1e-5, 0.001, 1e7, 9999999.0, 123456.789, 1.5e20, 2**40)
VALUES = (*TEXTS, *FLOATS, True, None, [1.50, "x"], {"z": 1, "a": {"y": None, "b": []}})
LOGICAL = {
    "int": ("date", "time-millis", "uuid"),
    "long": ("time-micros", "timestamp-millis", "timestamp-nanos", "local-timestamp-micros"),
    "string": ("uuid", "unknown"),
    "bytes": ("decimal", "big-decimal"),
    "fixed": ("decimal", "uuid", "duration"),
}
FAULTS = (
    *({"name": name} for name in ("", "1a", "a-b", "é", "a..B", "a.", "1.B", "int", 3, None)),
    *({"namespace": name} for name in ("a-b", "a.", ".a", "1", 3)),
    *({"type": kind} for kind in ("Missing", ["int", "int"], [["int"]], 3, None, "array", "map")),
    *({"default": value} for value in ("NaN", "1.5", "x", 1.5, 2**31, 2**63, None, [], [1], True)),
    *({"aliases": value} for value in ("a", [1], ["a-b"], ["a", "a"], None)),
    *({"symbols": value} for value in (["A", "A"], ["1"], [1], "A", [])),
    *({"size": value} for value in (-1, "4", 1.0, 2**31, 0)),
    *({"order": value} for value in ("up", "IGNORE", 1)),
    *({"fields": value} for value in ({}, [1], [{"name": "a", "type": "int"}] * 2)),
    {"doc": 3},
)


def label(node):
    return node.get("name", node["type"])


def parts(node):
    """Each type in `node`, and `node` itself."""
    yield node
    inner = [node[key] for key in ("items", "values") if key in node] + node.get("branches", [])
    for part in inner + [field["type"] for field in node.get("fields", [])]:
        yield from parts(part)


def objects(value):
    if isinstance(value, dict):
        yield value
    if isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from objects(inner)


def valid_bytes(node, data):
    """Random bytes as a value of their logical type."""
    if node.get("logicalType") == "big-decimal":
        return bytes([2 * len(data) + 2, 1, *data, 4])
    if node.get("logicalType") == "decimal":
        # The last byte is a control character, since the proxy refuses a decimal that is text.
        unscaled = int.from_bytes(data) % 10 ** node["precision"] & ~0xF8
        return unscaled.to_bytes(len(data) or 1)
    return data


class Generator(random.Random):
    """Makes one case."""

    def __init__(self, seed):
        super().__init__(seed)
        self.complete, self.open, self.count = {}, [], 0

    def chance(self, probability):
        return self.random() < probability

    def fresh(self, prefix):
        self.count += 1
        return f"{prefix}{self.count}"

    def decorated(self, node):
        for key in ("doc", "zeta", "connect.name", "alpha"):
            if self.chance(0.1):
                node[key] = self.choice(TEXTS if key == "doc" else VALUES)
        kind = node["type"]
        if isinstance(kind, str) and kind in LOGICAL and self.chance(0.35):
            node["logicalType"] = self.choice(LOGICAL[kind])
            if node["logicalType"] == "decimal":
                node["precision"] = self.choice((0, 4, 9, 20))
                node |= {"scale": self.choice((0, 2, 5))} if self.chance(0.7) else {}
        return node

    def type(self, depth, in_union=False):
        kinds = ["primitive"] * 5 + ["enum", "fixed", "use"]
        kinds += ["record", "record", "array", "map"] if depth else []
        kind = self.choice(kinds + ([] if in_union else ["union"] * 3))
        if kind in NAMED:
            return self.named(kind, depth)
        if kind == "union":
            branches = [{"type": "null"}] if self.chance(0.6) else []
            branches += [self.type(depth, in_union=True) for _ in range(self.choice((1, 1, 2, 4)))]
            branches = list({label(one): one for one in reversed(branches)}.values())[::-1]
            return {"type": kind, "branches": branches}
        if kind in ("array", "map"):
            inner = "items" if kind == "array" else "values"
            return self.decorated({"type": kind, inner: self.type(depth - 1)})
        usable = list(self.complete) + (self.open if in_union else [])
        if kind == "use" and usable:
            return {"type": kind, "name": self.choice(usable)}
        return self.decorated({"type": self.choice(PRIMITIVES)})

    def named(self, kind, depth):
        name = self.fresh("T")
        name = f"{self.choice(NAMESPACES)}.{name}" if self.chance(0.8) else name
        namesake = f"{self.choice(NAMESPACES)}.Same"
        if self.chance(0.3) and namesake not in (*self.complete, *self.open):
            name = namesake
        node = {"type": "error" if kind == "record" and self.chance(0.05) else kind, "name": name}
        if self.chance(0.15):
            node["aliases"] = self.sample(("Old", "a.Old", "z.B", ".Bare"), 2)
        if kind == "record":
            self.open.append(name)
            node["fields"] = [self.field(depth - 1) for _ in range(self.randint(0, 4))]
            self.open.pop()
        elif kind == "enum":
            node["symbols"] = self.sample("ABCD", self.randint(1, 3))
            node |= {"default": node["symbols"][0]} if self.chance(0.3) else {}
        else:
            node["size"] = self.choice((1, 4, 12, 16))
        self.complete[name] = self.decorated(node)
        return node

    def field(self, depth):
        field = self.decorated({"name": self.fresh("f"), "type": self.type(depth)})
        if self.chance(0.5) and not self.is_recursive(field["type"]):
            field["default"] = self.value(field["type"], 2, wraps=False)
        elif field["type"].get("branches", [None])[0] == {"type": "null"}:
            field["default"] = None
        if self.chance(0.1):
            field["order"] = self.choice(("ascending", "descending", "ignore"))
        if self.chance(0.1):
            field["aliases"] = [self.fresh("old"), self.fresh("former")]
        return field

    def is_recursive(self, node, seen=()):
        """Java cannot check an object as the default of such a type."""
        names = [part["name"] for part in parts(node) if part["type"] == "use"]
        return any(
            name in seen
            or name not in self.complete
            or self.is_recursive(self.complete[name], (*seen, name))
            for name in names
        )

    def value(self, node, size, wraps):
        """A record if unions are wrapped, and otherwise a default."""
        node = self.complete[node["name"]] if node["type"] == "use" else node
        match node["type"]:
            case "union":
                branch = self.choice(node["branches"]) if size > 0 else node["branches"][0]
                value = self.value(branch, size - 1, wraps)
                return {label(branch): value} if wraps and branch["type"] != "null" else value
            case "record" | "error":
                return {f["name"]: self.value(f["type"], size, wraps) for f in node["fields"]}
            case "array":
                count = self.randint(0, max(size, 0))
                return [self.value(node["items"], size - 1, wraps) for _ in range(count)]
            case "map":
                # Java writes more entries in the order of its hash table.
                keys = self.sample(TEXTS, self.randint(0, 1 if size > 0 else 0))
                return {key: self.value(node["values"], size - 1, wraps) for key in keys}
            case "bytes" | "fixed":
                data = self.randbytes(node.get("size", self.randint(0, 3)))
                return (valid_bytes(node, data) if wraps else data).decode("latin-1")
            case "int" | "long":
                limit = 2 ** self.choice((3, 31) if node["type"] == "int" else (3, 40, 63))
                return self.choice((-limit, limit - 1, self.randrange(-limit, limit)))
        simple = {"null": [None], "boolean": [True, False], "string": TEXTS}
        value = self.choice(node.get("symbols") or simple.get(node["type"], FLOATS))
        is_uuid = node["type"] == "string" and node.get("logicalType") == "uuid"
        return "123e4567-e89b-12d3-a456-426614174000" if wraps and is_uuid else value

    def edit(self, root):
        """Changes one type in `root`, compatibly or not."""
        node = self.choice(list(parts(root)))
        kind = node["type"]
        is_branch = any(node is one for part in parts(root) for one in part.get("branches", []))
        for field in (field for part in parts(root) for field in part.get("fields", [])):
            if any(node is part for part in parts(field["type"])) and self.chance(0.9):
                field.pop("default", None)
        if kind in NAMED and self.chance(0.3):
            self.rename(root, node)
        elif "fields" in node:
            self.edit_fields(node["fields"])
        elif kind == "enum":
            node["symbols"] = self.sample("ABCD", self.randint(1, 4))
            node.pop("default", None)
            node |= {"default": node["symbols"][0]} if self.chance(0.3) else {}
        elif kind == "fixed":
            node["size"] += 1
        elif kind == "union" and self.chance(0.7):
            self.shuffle(node["branches"])
            node["branches"][-1:] = self.choice(([], [*node["branches"][-1:], self.type(1, True)]))
        else:
            other = {"type": self.choice(PRIMITIVES)}
            if kind == "union" and node["branches"]:
                other = node["branches"][-1]
            elif not is_branch and self.chance(0.5):
                other = {"type": "union", "branches": [other, dict(node)]}
            node.clear()
            node |= other

    def rename(self, root, node):
        old = node["name"]
        space, _, simple = old.rpartition(".")
        new = self.choice((f"moved.{simple}", f"{space}.{self.fresh('N')}".lstrip(".")))
        for part in parts(root):
            if part.get("name") == old:
                part["name"] = new
        if self.chance(0.6):
            node["aliases"] = [self.choice((old, simple, f"{space}.{simple}"))]

    def edit_fields(self, fields):
        field = self.choice(fields) if fields else None
        match self.choice(("add", "add", "remove", "rename", "default", "shuffle")):
            case "remove" if field:
                fields.remove(field)
            case "rename" if field:
                field["aliases"] = self.choice(([], [field["name"]], [fields[0]["name"]]))
                field["aliases"] += [fields[-1]["name"]] if self.chance(0.2) else []
                field["name"] = self.fresh("g")
            case "default" if field:
                field.pop("default", None)
            case "shuffle":
                self.shuffle(fields)
            case _:
                fields.append(self.field(1))

    def spell(self, node, around=""):
        """The JSON of a type inside the namespace `around`."""
        if node["type"] == "union":
            return [self.spell(branch, around) for branch in node["branches"]]
        space, _, simple = node.get("name", "").rpartition(".")
        if node["type"] == "use":
            return simple if space == around and self.chance(0.5) else node["name"]
        if len(node) == 1 and self.chance(0.8):
            return node["type"]
        spelled = dict(node)
        if "name" in node and (not space or self.chance(0.7)):
            spelled["name"] = simple
            spelled |= {"namespace": space} if space != around or self.chance(0.5) else {}
        for key in {"items", "values"} & node.keys():
            spelled[key] = self.spell(node[key], around)
        if "fields" in node:
            fields = [one | {"type": self.spell(one["type"], space)} for one in node["fields"]]
            spelled["fields"] = [self.shuffled(one) for one in fields]
        return self.shuffled(spelled)

    def shuffled(self, attributes):
        return dict(self.sample(list(attributes.items()), len(attributes)))

    def text(self, node, has_fault=False):
        spelled = copy.deepcopy(self.spell(node))
        if has_fault:
            fault = self.choice(FAULTS)
            targets = [one for one in objects(spelled) if "type" in one]
            fitting = [one for one in targets if fault.keys() & one.keys()]
            self.choice(fitting or targets or [{}]).update(fault)
        text = json.dumps(spelled, indent=self.choice((None, 1)), ensure_ascii=self.chance(0.5))
        return f"/* one */ // two\n{text}" if self.chance(0.05) else text

    def case(self):
        referenced = []
        if self.chance(0.2):
            referenced = [self.named(self.choice(("record", "enum")), 1) for _ in range(2)]
        if referenced and self.chance(0.3):
            uses = [{"type": "use", "name": one["name"]} for one in referenced]
            old = {"type": "union", "branches": uses}
        else:
            old = self.named("record", 3) if self.chance(0.8) else self.type(2)
        record = None if self.is_recursive(old) else json.dumps(self.value(old, 3, wraps=True))
        new, has_fault = copy.deepcopy(old), self.chance(0.25)
        for _ in range(0 if has_fault else self.choice((1, 1, 2, 3))):
            self.edit(new)
        return {
            "references": [{"name": one["name"], "schema": self.text(one)} for one in referenced],
            "old": self.text(old),
            "new": self.text(new, has_fault),
            "record": record,
        }


def generate(seeds):
    return [Generator(seed).case() | {"seed": seed} for seed in seeds]
