// The nodes under test, and the real command line against them.

import { execFile } from "node:child_process";
import { call, options } from "./runner.js";
import { once, unique } from "./tests.js";

const COMMAND_MS = 150_000;

/** Has the fields of `Fixtures.describe` in fixtures.py. */
class Node {
  constructor(description) {
    Object.assign(this, description);
  }

  /** Runs `corelog ARGS` with `-o json`, unless `isText`. It may fail. */
  attempt(args, { user = "admin", input = "", isText = false } = {}) {
    const env = {
      CORELOG_BOOTSTRAP: this.bootstrap,
      CORELOG_SCHEMA_REGISTRY_URL: this.registryUrl,
      ...(this.isSecured && { CORELOG_COMMAND_CONFIG: this.clientProperties[user] }),
    };
    const words = args.map(String);
    const end = words.includes("--") ? words.indexOf("--") : words.length;
    if (!isText) words.splice(end, 0, "-o", "json");
    return new Promise((resolve) => {
      const limits = { env, timeout: COMMAND_MS, maxBuffer: 1 << 28 };
      const child = execFile(options.corelog, words, limits, (error, stdout, stderr) =>
        resolve({ code: error ? (error.code ?? error.signal) : 0, stdout, stderr }),
      );
      // A command may end before it has read its input.
      child.stdin.on("error", () => {}).end(input);
    });
  }

  /** The JSON of a command that must succeed or give a verdict; of `consume`, a list. */
  async cli(args, settings) {
    const { code, stdout, stderr } = await this.attempt(args, settings);
    if (code !== 0 && code !== 10) throw new Error(`corelog ${args.join(" ")}: ${code} ${stderr}`);
    if (settings?.isText) return stdout;
    if (args[0] !== "consume") return stdout.trim() ? JSON.parse(stdout) : null;
    return stdout.split("\n").flatMap((line) => (line ? [JSON.parse(line)] : []));
  }

  /** SIGKILL. A shared node starts again after the test. */
  kill() {
    return call("kill", { node: this.name });
  }

  start() {
    return call("start", { node: this.name });
  }

  /** A clean restart, with these changes until the end of the test. Null removes a setting. */
  restart(settings = {}) {
    return call("restart", { node: this.name, settings });
  }
}

/** The three secured nodes that all tests share. They start at the first use. */
export const cluster = once(async () => (await call("cluster")).map((one) => new Node(one)));

/** The shared node with this id. */
export async function node(id = 1) {
  return (await cluster())[id - 1];
}

/** A single node for the running test, which is quicker than a restart of a shared one. */
export async function single(settings = {}, { isSecured = true } = {}) {
  return new Node(await call("single", { settings, is_secured: isSecured }));
}

/** A single node with HTTPS. It has a `token` and a `certificate`, but no command line. */
export async function withTls({ byCertificate = false } = {}) {
  return new Node(await call("with_tls", { by_certificate: byCertificate }));
}

/** `Node.cli` of node 1. */
export async function cli(args, settings) {
  return (await node()).cli(args, settings);
}

/** `Node.attempt` of node 1. */
export async function attempt(args, settings) {
  return (await node()).attempt(args, settings);
}

/** Adds ACLs with these flags of `acl add`, and waits until each shared node has them. */
export async function allow(user, ...flags) {
  await cli(["acl", "add", `--principal=${user}`, ...flags]);
  // A change of a topic returns when every broker has it, and so all earlier metadata too.
  const barrier = unique("acl-barrier");
  await cli(["topic", "create", barrier, "--partitions=1"]);
  await cli(["topic", "delete", barrier]);
}
