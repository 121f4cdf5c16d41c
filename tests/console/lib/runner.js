// The link to pytest's process: its settings, its requests, and calls of its fixtures.

import { createInterface } from "node:readline";

/**
 * @type {{corelog: string, directory: string, web: string | null,
 *   screenshots: string | null, trafficSeconds: number}}
 */
export const options = JSON.parse(process.argv[2]);

const waiting = new Map();
let lastId = 0;

// Standard output carries the messages.
console.log = console.error;

function send(message) {
  process.stdout.write(`${JSON.stringify(message)}\n`);
}

/** Calls a method of `Fixtures` in fixtures.py. */
export async function call(name, args = {}) {
  const id = ++lastId;
  const reply = await new Promise((resolve) => {
    waiting.set(id, resolve);
    send({ call: name, arguments: args, id });
  });
  if ("failure" in reply) throw new Error(`${name}: ${reply.failure}`);
  return reply.result;
}

/** Answers each request with `handle`, until pytest closes the input. */
export async function serve(handle) {
  for await (const line of createInterface({ input: process.stdin })) {
    const message = JSON.parse(line);
    if ("id" in message) {
      waiting.get(message.id)(message);
      waiting.delete(message.id);
    } else {
      handle(message).then(
        (result) => send({ result }),
        (error) => send({ failure: error.message }),
      );
    }
  }
}
