// Starts the system's Chromium, with the packages that are installed in the tests' cache.

import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";

export const CACHE = fileURLToPath(new URL("../../clients/.cache/", import.meta.url));

/** `require` for the packages of package.json. */
export const load = createRequire(join(CACHE, "console-js/"));

// The full browser builds a window for each profile, even when headless, at a far higher cost.
const PROGRAM = "chromium-headless-shell";

export function launch() {
  const onPath = process.env.PATH.split(delimiter).map((folder) => join(folder, PROGRAM));
  const executablePath = process.env.CHROMIUM ?? onPath.find(existsSync);
  if (!executablePath) throw new Error(`install ${PROGRAM}, or set CHROMIUM to a binary`);
  // No request may leave the machine.
  const rules = "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 127.0.0.2";
  const args = ["--no-proxy-server", `--host-resolver-rules=${rules}`];
  return load("playwright-core").chromium.launch({
    executablePath,
    args: [...args, "--disable-gpu"],
  });
}
