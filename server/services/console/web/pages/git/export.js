// Downloads the output of `corelog export`.

import { messageOf, run } from "../../lib/api.js";
import { html, useState } from "../../lib/html.js";
import { Button, Card, CommandLine, Message, Notice, toast } from "../../ui/index.js";

const NAME = "cluster.toml";
const REVOKE_MS = 60_000;

/** @param {string} text */
function save(text) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/toml" }));
  Object.assign(document.createElement("a"), { href, download: NAME }).click();
  setTimeout(() => URL.revokeObjectURL(href), REVOKE_MS);
}

export function ExportCard() {
  const [isLoading, setLoading] = useState(false);
  const [warnings, setWarnings] = useState(/** @type {string[]} */ ([]));
  const download = async () => {
    if (isLoading) return;
    setLoading(true);
    try {
      const { value, notes } = await run(["export"]);
      setWarnings(notes.map((note) => note.text));
      save(value.text);
    } catch (error) {
      toast(messageOf(error), "bad");
    }
    setLoading(false);
  };
  const state = { "aria-disabled": isLoading, onClick: download };
  return html`<${Card}
    title="Export"
    subtitle="The file has what you may see. If you lack a right, it says what is missing."
    actions=${html`<${Button} icon="download" ...${state}>Download<//>`}
  >
    <div class="stack">
      ${warnings.length > 0 &&
      html`<${Notice} tone="warn"><${Message} text=${warnings.join("\n")} /><//>`}
      <${CommandLine} args=${["export"]} />
    </div>
  <//>`;
}
