// A link that downloads the output of a command, and reports how the download has ended. The
// browser writes the file and tells the page nothing, so the page asks the server.

import { exportUrl, messageOf } from "../../lib/api.js";
import { html, useState } from "../../lib/html.js";
import { request } from "../../lib/http.js";
import { Button, toast } from "../../ui/index.js";

const POLL_MS = 500;
// The server knows of a download only when the browser begins it, which may wait for the user.
const START_POLLS = 240;

function newTicket() {
  return crypto.getRandomValues(new Uint32Array(4)).join("-");
}

/**
 * @param {string} ticket
 * @param {string} name
 */
async function report(ticket, name) {
  try {
    for (let unknown = 0; unknown < START_POLLS; ) {
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      const { state, error } = await (await request("GET", `/api/export/${ticket}`)).json();
      if (state === "complete") return toast(`Exported ${name}`);
      if (state === "failed") return toast(`The export of ${name} failed: ${error}`, "bad");
      if (state === "unknown") unknown += 1;
    }
    return toast(`The server knows of no export of ${name}. Try again.`, "bad");
  } catch (error) {
    return toast(`The export of ${name} may be incomplete: ${messageOf(error)}`, "bad");
  }
}

/** @param {{args: string[], name: string, onStart?: () => void}} props Others go to the button. */
export function Download({ args, name, onStart, ...rest }) {
  const [ticket, setTicket] = useState(newTicket);
  const start = () => {
    report(ticket, name);
    // After the browser has followed the link.
    setTimeout(() => setTicket(newTicket()));
    onStart?.();
  };
  const href = `${exportUrl(args, name)}&ticket=${ticket}`;
  return html`<${Button} icon="download" href=${href} download="" onClick=${start} ...${rest} />`;
}
