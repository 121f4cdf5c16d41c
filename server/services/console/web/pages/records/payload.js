// A record's key or value, as JSON, text or hex.

import { messageOf, run, useCommand } from "../../lib/api.js";
import { bytes } from "../../lib/format.js";
import { html, useMemo, useState } from "../../lib/html.js";
import { paths, useParam } from "../../lib/router.js";
import { useSession } from "../../lib/session.js";
import { Button, Code, Json, Loaded, Name, Notice, Segmented, toast } from "../../ui/index.js";
import { hexDump, isJson, isTruncated, printed, readable, toBytes, toText } from "./bytes.js";
import { DETAIL_BYTES, recordCommand } from "./view.js";

/** @typedef {import("./bytes.js").KafkaRecord} KafkaRecord */
/** @typedef {import("./bytes.js").Field} Field */
/** @typedef {{topic: string, record: KafkaRecord, part: import("./bytes.js").Part}} Props */

const FORMATS = [
  { value: "json", label: "JSON" },
  { value: "text", label: "Text" },
  { value: "hex", label: "Hex" },
];
/** @type {Record<string, string>} */
const LANGUAGES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };
// The windows in which the details have room for 16 bytes in a row of hex.
const WIDE_DETAILS = "(700px <= width < 1200px), (width >= 1700px)";
// The browser needs a moment to begin a download.
const REVOKE_MS = 60_000;

/** @param {Props} props */
export function Payload(props) {
  const { record, part } = props;
  const [field, schema, error] = [record[part], record[`${part}_schema`], record[`${part}_error`]];
  const label = part === "key" ? "Key" : "Value";
  const [asked, setFormat] = useParam(`${part}.as`);
  const hasJson = useMemo(() => field !== null && Boolean(schema || isJson(field)), [record]);
  const mayExport = useSession().may_export;
  if (field === null || field === "") {
    const nothing = field === "" ? "empty" : part === "value" ? "null: a tombstone" : "null";
    return html`<section class="records-part" aria-label=${label}>
      <div class="row"><h3>${label}</h3><span class="muted">${nothing}</span></div>
    </section>`;
  }
  const options = FORMATS.filter(({ value }) => value !== "json" || hasJson);
  const detected = hasJson ? "json" : readable(printed(field)) === null ? "hex" : "text";
  const format = options.some(({ value }) => value === asked) ? asked : detected;
  return html`<section class="records-part" aria-label=${label}>
    <div class="spread">
      <div class="row">
        <h3>${label}</h3>
        <span class="muted">${bytes(record[`${part}_bytes`])}</span>
        ${mayExport && html`<${Download} ...${props} />`}
      </div>
      <${Segmented} label="${label} as" options=${options} value=${format} onChange=${setFormat} />
    </div>
    ${error && html`<${Notice} tone="warn" title="Shown as stored">${error}<//>`}
    ${schema && html`<${Origin} schema=${schema} isDecoded=${format === "json"} />`}
    ${
      schema && format !== "json"
        ? html`<${Stored} ...${{ ...props, format, label }} />`
        : html`<${Body} ...${{ field, format, label }} />`
    }
  </section>`;
}

/** @param {{schema: import("./bytes.js").Schema, isDecoded: boolean}} props */
function Origin({ schema: { id, subject, version, format, message }, isDecoded }) {
  const url = subject !== null && paths.subject(subject, version ?? undefined);
  return html`<p class="hint">
    ${isDecoded ? "Decoded" : "The stored bytes, encoded"} by ${LANGUAGES[format] ?? format}
    ${message && ` message ${message} of`} ${id !== null && ` schema ${id}`}
    ${url && html`: <${Name} text=${subject} href=${url} />, version ${version}`}
  </p>`;
}

/**
 * The bytes behind a decoded key or value.
 * @param {Props & {format: string, label: string}} props
 */
function Stored({ topic, record, part, format, label }) {
  const query = useCommand(recordCommand(topic, record, [`--max-field-bytes=${DETAIL_BYTES}`]));
  return html`<${Loaded} query=${query} what="the stored bytes" isEmpty=${() => !query.data}>
    ${(/** @type {KafkaRecord} */ stored) =>
      html`<${Body} field=${stored[part]} ...${{ format, label }} />`}
  <//>`;
}

/** @param {{field: NonNullable<Field>, format: string, label: string}} props */
function Body({ field, format, label }) {
  const [whole, width] = [printed(field), matchMedia(WIDE_DETAILS).matches ? 16 : 8];
  const text = useMemo(
    () => (format === "hex" ? hexDump(toBytes(whole), width) : toText(whole)),
    [whole, format, width],
  );
  const length = typeof field === "object" && "bytes" in field ? field.bytes : 0;
  return html`
    ${
      isTruncated(field) &&
      html`<${Notice}>Truncated to the first ${bytes(DETAIL_BYTES)} of ${bytes(length)}.<//>`
    }
    ${
      format === "text" &&
      typeof whole !== "string" &&
      html`<p class="hint">Not valid UTF-8: \ufffd stands for other bytes.</p>`
    }
    ${
      format === "json"
        ? html`<${Json} text=${text} label=${label} />`
        : html`<${Code} text=${text} label=${label} wrap=${format === "text"} />`
    }
  `;
}

/**
 * Saves the stored bytes, whole.
 * @param {Props} props
 */
function Download({ topic, record, part }) {
  const [isLoading, setLoading] = useState(false);
  const save = async () => {
    if (isLoading) return;
    setLoading(true);
    try {
      const { value: stored } = await run(recordCommand(topic, record, ["--base64"]));
      if (!stored) throw new Error("The record has been deleted.");
      const href = URL.createObjectURL(new Blob([toBytes(stored[part])]));
      const download = `${topic}-${record.partition}-${record.offset}-${part}.bin`;
      Object.assign(document.createElement("a"), { href, download }).click();
      setTimeout(() => URL.revokeObjectURL(href), REVOKE_MS);
    } catch (error) {
      toast(messageOf(error), "bad");
    }
    setLoading(false);
  };
  const state = { label: `Download ${part}`, "aria-disabled": isLoading };
  return html`<${Button} kind="ghost" small icon="download" onClick=${save} ...${state} />`;
}
