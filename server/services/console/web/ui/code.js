// Blocks of text: plain, JSON, and commands.

import { commandLine, integer } from "../lib/format.js";
import { html, useMemo, useState } from "../lib/html.js";
import { indent, stringify, tokens } from "../lib/json.js";
import { Button, CopyButton } from "./button.js";

// Laying out megabytes of text would freeze the page, so long text is shown in steps.
const FIRST_CHARACTERS = 50_000;
const MORE_CHARACTERS = 250_000;
const MAX_COLOURED_TOKENS = 10_000;

/** @param {{text: string}} props */
export function Highlight({ text }) {
  return useMemo(() => {
    const parts = [];
    let length = 0;
    for (const [kind, token] of tokens(text)) {
      if (parts.length === MAX_COLOURED_TOKENS) break;
      const isPlain = kind === "space" || kind === "mark";
      parts.push(isPlain ? token : html`<span class="json-${kind}">${token}</span>`);
      length += token.length;
    }
    return html`<span>${parts}${text.slice(length)}</span>`;
  }, [text]);
}

/**
 * Keeps each flag that fits a narrow screen on one line.
 * @param {string} text
 */
function shellWords(text) {
  const parts = text.split(/(?<=^| )(--[^ \n]{0,32})(?= |$)/);
  return parts.map((part, at) => (at % 2 ? html`<span class="word">${part}</span>` : part));
}

/** @type {Record<string, (text: string) => import("../lib/html.js").View>} */
const LANGUAGES = { json: (text) => html`<${Highlight} text=${text} />`, shell: shellWords };

/**
 * @param {{text: string, language?: string, label?: string, copy?: boolean, wrap?: boolean}} props
 */
export function Code({ text, language, label = "Text", copy = true, wrap = true }) {
  const [limit, setLimit] = useState(FIRST_CHARACTERS);
  const shown = text.slice(0, limit);
  return html`<div class="code">
    <pre class=${wrap ? "wrap" : undefined} tabindex="0" role="group" aria-label=${label}>
      <code>${LANGUAGES[language ?? ""]?.(shown) ?? shown}</code>
    </pre>
    ${copy && html`<${CopyButton} text=${text} label="Copy ${label.toLowerCase()}" />`}
    ${text.length > limit &&
    html`<div class="code-more spread">
      <span>The first ${integer(limit)} of ${integer(text.length)} characters</span>
      <${Button} small onClick=${() => setLimit(limit + MORE_CHARACTERS)}>Show more<//>
    </div>`}
  </div>`;
}

/** @param {{value?: unknown, text?: string, label?: string}} props */
export function Json({ value, text, label = "JSON" }) {
  const laidOut = useMemo(() => indent(text ?? stringify(value)), [value, text]);
  return html`<${Code} text=${laidOut} language="json" label=${label} />`;
}

/** @param {{args: string[], input?: string, inputFile?: string}} props */
export function CommandLine({ args, input, inputFile }) {
  const text = commandLine(args, { input, inputFile });
  return html`<div class="command"><${Code} text=${text} language="shell" label="Command" /></div>`;
}
