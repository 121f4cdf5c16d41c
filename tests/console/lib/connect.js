// A real worker of Kafka Connect, which the shared nodes know as the cluster `main`.

import { execFile, spawn } from "node:child_process";
import { once as event } from "node:events";
import { mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { CACHE } from "./chromium.js";
import { attempt, cli, node } from "./nodes.js";
import { after, eventually, once, scratch, unique } from "./tests.js";

const INSTALLER = fileURLToPath(new URL("../../../scripts/lib/client-tests.sh", import.meta.url));
const VAULT = fileURLToPath(new URL("../connect/Vault.java", import.meta.url));
const JARS = join(CACHE, "jars/*");
const JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];
const START_MS = 180_000;

/** The class path with Kafka's jars and the plugin `Vault`. */
const classPath = once(async () => {
  const [run, classes] = [promisify(execFile), scratch()];
  await run(INSTALLER, [CACHE, "jars"]);
  await run("javac", [...JVM.map((flag) => `-J${flag}`), "-cp", JARS, "-d", classes, VAULT]);
  const services = join(classes, "META-INF/services");
  mkdirSync(services, { recursive: true });
  writeFileSync(join(services, "org.apache.kafka.connect.source.SourceConnector"), "Vault\n");
  return `${JARS}:${classes}`;
});

/** Each worker is a new Connect cluster, with topics of its own. */
function settings(url, { bootstrap, clientProperties }) {
  const group = unique("connect");
  const login = readFileSync(clientProperties.admin, "utf8").trim().split("\n");
  const clients = ["", "producer.", "consumer.", "admin."];
  return [
    `bootstrap.servers=${bootstrap}`,
    ...clients.flatMap((prefix) => login.map((line) => prefix + line)),
    `group.id=${group}`,
    `listeners=${url}`,
    ...["config", "offset", "status"].map((kind) => `${kind}.storage.topic=${group}-${kind}`),
    "offset.storage.partitions=1",
    "status.storage.partitions=1",
    "key.converter=org.apache.kafka.connect.storage.StringConverter",
    "value.converter=org.apache.kafka.connect.storage.StringConverter",
    "plugin.discovery=service_load",
  ].join("\n");
}

/**
 * Starts a worker that runs until `stop` or the end of the test. `cli` and `attempt` take the words
 * after `corelog connect`. `stored` asks the worker itself for a config, with its secrets.
 */
export async function connectWorker() {
  const [shared, classes] = await Promise.all([node(), classPath()]);
  const [url, file] = [`http://127.0.0.1:${shared.connectPort}`, join(scratch(), "worker")];
  writeFileSync(file, settings(url, shared));
  const log = openSync(`${file}.log`, "w");
  const main = "org.apache.kafka.connect.cli.ConnectDistributed";
  const stdio = ["ignore", log, log];
  const java = spawn("java", [...JVM, "-Xmx160m", "-cp", classes, main, file], { stdio });
  const ended = event(java, "exit");
  const stop = () => (java.kill("SIGKILL"), ended);
  after(stop);
  const isUp = async () => java.exitCode !== null || (await fetch(`${url}/health`)).ok;
  await eventually(isUp, true, START_MS);
  if (java.exitCode !== null) throw new Error(readFileSync(`${file}.log`, "utf8").slice(-5000));
  const words = ([verb, ...rest]) => ["connect", verb, `--workers=${url}`, ...rest];
  return {
    stop,
    cli: (args, options) => cli(words(args), options),
    attempt: (args, options) => attempt(words(args), options),
    stored: async (name) =>
      (await fetch(`${url}/connectors/${encodeURIComponent(name)}/config`)).json(),
  };
}
