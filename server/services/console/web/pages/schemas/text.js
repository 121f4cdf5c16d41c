// A schema's text in colours: JSON for Avro and JSON Schema, or Protobuf.

import { html, useMemo } from "../../lib/html.js";
import { Code, CopyButton } from "../../ui/index.js";

// Longer text is shown in steps, without colours.
const MAX_COLOURED_CHARACTERS = 50_000;

const KEYWORDS =
  "syntax|edition|package|import|public|option|message|enum|service|rpc|returns|stream|oneof|map|" +
  "repeated|optional|required|reserved|extend|extensions";
const TYPES = "double|float|[us]?int(?:32|64)|s?fixed(?:32|64)|bool|string|bytes|true|false";
/** The class of each group of `TOKEN`. */
const CLASSES = ["muted", "json-string", "json-key", "json-literal", "json-number"];
const TOKEN = new RegExp(
  [
    String.raw`(//.*|/\*[^]*?(?:\*/|$))`,
    String.raw`("(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?)`,
    String.raw`(${KEYWORDS})\b(?!\s*=\s*\d)`,
    String.raw`(${TYPES})\b(?!\s*=)`,
    String.raw`(\d[\w.]*)`,
    String.raw`[\w.]+|[^\w"'/]+|[^]`,
  ].join("|"),
  "g",
);

/** @param {{text: string}} props */
function Protobuf({ text }) {
  return useMemo(() => {
    const parts = [...text.matchAll(TOKEN)].map(([token, ...groups]) => {
      const kind = CLASSES[groups.findIndex(Boolean)];
      return kind ? html`<span class=${kind}>${token}</span>` : token;
    });
    return html`<span>${parts}</span>`;
  }, [text]);
}

/** @param {{text: string, schemaType: string}} props */
export function SchemaText({ text, schemaType }) {
  const isProtobuf = schemaType === "PROTOBUF";
  if (!isProtobuf || text.length > MAX_COLOURED_CHARACTERS) {
    const language = isProtobuf ? undefined : "json";
    return html`<${Code} text=${text} language=${language} label="Schema" />`;
  }
  return html`<div class="code">
    <pre class="wrap" tabindex="0" role="group" aria-label="Schema">
      <code><${Protobuf} text=${text} /></code>
    </pre>
    <${CopyButton} text=${text} label="Copy schema" />
  </div>`;
}
