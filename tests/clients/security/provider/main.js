// The provider as a process, for the applications that its arguments name. It prints its URL, and
// again after each line of input, which is JSON with changes to its state.

import { createInterface } from "node:readline";
import { listen } from "./provider.js";

const provider = await listen();
await provider.open({ applications: process.argv.slice(2) });
console.log(provider.url);
for await (const line of createInterface({ input: process.stdin })) {
  console.log(Object.assign(provider, JSON.parse(line)).url);
}
provider.close();
