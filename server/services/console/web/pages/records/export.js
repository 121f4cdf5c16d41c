// The export of all results of a search, which the server streams as a file.

import { time, visible } from "../../lib/format.js";
import { html, useState } from "../../lib/html.js";
import { useSession } from "../../lib/session.js";
import { Button, CommandLine, Dialog, Facts, Segmented } from "../../ui/index.js";
import { applyDrafts } from "./controls.js";
import { Download } from "./download.js";
import { atTerminal, exportCommand } from "./view.js";

/** @typedef {import("./view.js").RecordsView} RecordsView */

const FORMATS = [
  { value: "csv", label: "CSV" },
  { value: "jsonl", label: "JSON lines" },
];
/** @type {Record<string, string>} */
const HINTS = {
  csv:
    "Binary data is in base64, and text that a spreadsheet would run as a formula gets an " +
    "apostrophe in front. The encoding columns say so.",
  jsonl:
    "One record a line. Without decoding, corelog produce --json writes the same bytes again.",
};

/** @param {{view: RecordsView}} props */
export function Export({ view }) {
  const [isOpen, setOpen] = useState(false);
  if (!useSession().may_export) return null;
  const open = () => {
    applyDrafts();
    setOpen(true);
  };
  return html`
    <${Button} icon="download" aria-haspopup="dialog" onClick=${open}>Export<//>
    ${isOpen && html`<${ExportDialog} view=${view} onClose=${() => setOpen(false)} />`}
  `;
}

/** @param {RecordsView} view */
function beginning({ mode, offset, time: ms }) {
  if (mode === "offset" && offset) return `Offset ${offset}`;
  return mode === "time" && ms ? time(Number(ms)) : "The oldest record";
}

/** @param {{view: RecordsView, onClose: () => void}} props */
function ExportDialog({ view, onClose }) {
  const [format, setFormat] = useState("csv");
  const args = exportCommand(view, format === "csv");
  const footer = html`
    <${Button} onClick=${onClose}>Cancel<//>
    <${Download}
      kind="primary"
      args=${args}
      name="${view.topic}.${format}"
      onStart=${() => setTimeout(onClose)}
      children="Download"
    />
  `;
  const facts = [
    ["Partition", view.partition || "All"],
    ["From", beginning(view)],
    ["Filters", view.filters.map((filter) => visible(filter)).join(" and ") || "None"],
    ["Transactions", view.isCommitted ? "Only committed" : "Also open and aborted"],
    ["Schemas", view.decodes ? "Decoded" : "Not decoded"],
  ];
  return html`<${Dialog} title="Export records" onClose=${onClose} footer=${footer}>
    <p>The file has the results of all pages, whole, and by offset within each partition.</p>
    <${Facts} items=${facts} />
    <${Segmented} label="Format" options=${FORMATS} value=${format} onChange=${setFormat} />
    <p class="hint">${HINTS[format]}</p>
    <div class="action-command"><h3>Command</h3><${CommandLine} args=${atTerminal(args)} /></div>
  <//>`;
}
