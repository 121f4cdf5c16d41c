"""Copies the console's libraries from the packages that scripts/lib/js/package.json pins.

After a change of the pins, run `scripts/lint vendor` to install them, then this script.
"""

import json
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ROOT / "target/lint-js/node_modules"
VENDOR = ROOT / "server/services/console/web/vendor"

# Each vendored file, and its source.
COPIES = {
    "preact.js": "preact/dist/preact.mjs",
    "hooks.js": "preact/hooks/dist/hooks.mjs",
    "htm.js": "htm/dist/htm.mjs",
    "uplot.js": "uplot/dist/uPlot.iife.min.js",
    "uplot.css": "uplot/dist/uPlot.min.css",
}
# These lead tsc from a vendored file to the types of its package.
TYPES = {
    "preact.d.ts": 'export * from "preact";\n',
    "hooks.d.ts": 'export * from "preact/hooks";\n',
    "htm.d.ts": 'export { default } from "htm";\n',
    "uplot.d.ts": 'export { default } from "uplot";\n',
}


def expected() -> dict[str, bytes]:
    """The content of every file in the vendor folder."""
    files = {name: text.encode() for name, text in TYPES.items()}
    for name, source in COPIES.items():
        # Without an import map, a browser needs a path. The source maps are not vendored.
        content = (PACKAGES / source).read_bytes().replace(b'from"preact"', b'from"./preact.js"')
        files[name] = re.sub(rb"//# sourceMappingURL=.*\n?", b"", content)
    # The package has no minified module.
    files["uplot.js"] += b"export default uPlot;\n"
    licences = []
    for package in sorted({source.split("/")[0] for source in COPIES.values()}):
        version = json.loads((PACKAGES / package / "package.json").read_bytes())["version"]
        licence = (PACKAGES / package / "LICENSE").read_bytes()
        licences.append(f"{package} {version}\n\n".encode() + licence)
    return files | {"LICENSES.txt": b"\n\n".join(licences)}


def differences() -> list[str]:
    """The names of the files that are changed, missing or not from a package."""
    wanted = expected()
    found = {path.name: path.read_bytes() for path in VENDOR.iterdir()}
    return sorted(name for name in wanted | found if wanted.get(name) != found.get(name))


if __name__ == "__main__":
    for file, data in expected().items():
        (VENDOR / file).write_bytes(data)
