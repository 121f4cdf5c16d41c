// The details of one record: its place, key, value and headers.

import { useCommand } from "../../lib/api.js";
import { integer, plural } from "../../lib/format.js";
import { html, useLayoutEffect, useRef } from "../../lib/html.js";
import { setParams } from "../../lib/router.js";
import { useSession } from "../../lib/session.js";
import { Button, CopyButton, Empty, Facts, Loaded, Time } from "../../ui/index.js";
import { printed } from "./bytes.js";
import { Download } from "./download.js";
import { Payload } from "./payload.js";
import { Inline } from "./rows.js";
import { SendAgain } from "./send.js";
import { decodeFlags, DETAIL_BYTES, placeName, recordCommand, recordPath } from "./view.js";

/** @typedef {import("./bytes.js").KafkaRecord} KafkaRecord */
/** @typedef {import("./bytes.js").Field} Field */
/** @typedef {import("./view.js").Place} Place */

const SHOWN_HEADERS = 200;
const HEADER_CHARACTERS = 2048;

/** @param {Place} place */
function close(place) {
  setParams({ record: null }, { push: true });
  // In a narrow window the row is hidden until the next drawing.
  setTimeout(() => {
    const link = document.querySelector(`[data-place="${placeName(place)}"] a`);
    if (link instanceof HTMLElement) link.focus();
  });
}

/** @param {{topic: string, place: Place, decodes: boolean, onSent: () => void}} props */
export function Details({ topic, place, decodes, onSent }) {
  const flags = [`--max-field-bytes=${DETAIL_BYTES}`, ...decodeFlags(decodes)];
  const query = useCommand(recordCommand(topic, place, flags));
  const panel = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => {
    // Beside the table the focus stays in the table, for the arrow keys.
    const isBeside = document.querySelector(".records-results")?.clientHeight;
    if (!isBeside) panel.current?.focus();
    /** @param {KeyboardEvent} event */
    const onKey = ({ key }) => {
      if (key === "Escape" && !document.querySelector("dialog[open]")) close(place);
    };
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, []);
  const gone = html`<${Empty} title="There is no record at this offset">
    Retention or compaction has deleted the record, the offset is a transaction's marker, or the
    partition has not come so far.
  <//>`;
  return html`<section class="card records-details" aria-label="Record" tabindex="-1" ref=${panel}>
    <div class="spread records-details-head">
      <h2>Partition ${place.partition}, offset ${String(place.offset)}</h2>
      <span class="row">
        <${CopyButton} label="Copy link" text=${location.origin + recordPath(topic, place)} />
        <${Button} kind="ghost" small icon="close" label="Close" onClick=${() => close(place)} />
      </span>
    </div>
    <${Loaded}
      query=${query}
      what="the record"
      isEmpty=${(/** @type {unknown} */ record) => record === null}
      empty=${gone}
    >
      ${(/** @type {KafkaRecord} */ record) => html`<${Content} ...${{ topic, record, onSent }} />`}
    <//>
  </section>`;
}

/** @param {{topic: string, record: KafkaRecord, onSent: () => void}} props */
function Content({ topic, record, onSent }) {
  const { partition, offset, timestamp } = record;
  const [args, name] = [recordCommand(topic, record, []), `${topic}-${partition}-${offset}.json`];
  const facts = [
    ["Time", html`<${Time} ms=${timestamp} />`],
    ["Timestamp", String(timestamp)],
  ];
  return html`
    <${Facts} items=${facts} />
    <div class="row">
      <${SendAgain} topic=${topic} record=${record} onDone=${onSent} />
      ${
        useSession().may_export &&
        html`<${Download} small args=${args} name=${name}>Download record<//>`
      }
    </div>
    <${Payload} topic=${topic} record=${record} part="key" />
    <${Payload} topic=${topic} record=${record} part="value" />
    <${Headers} record=${record} />
  `;
}

/**
 * @param {Field} field
 * @returns {Field}
 */
function shortened(field) {
  if (field === null) return null;
  const whole = printed(field);
  const text = typeof whole === "string" ? whole : whole.base64;
  if (text.length <= HEADER_CHARACTERS) return field;
  const start = text.slice(0, HEADER_CHARACTERS);
  return { prefix: typeof whole === "string" ? start : { base64: start }, bytes: text.length };
}

/** @param {{record: KafkaRecord}} props */
function Headers({ record: { headers, omitted_headers: omitted = 0 } }) {
  const [shown, count] = [headers.slice(0, SHOWN_HEADERS), headers.length + omitted];
  return html`<section class="records-part" aria-label="Headers">
    <div class="row">
      <h3>Headers</h3>
      <span class="muted">${count ? integer(count) : "none"}</span>
    </div>
    ${
      count > 0 &&
      html`<dl class="records-headers">
        ${shown.map(
          ({ name, value }) => html`<div>
            <dt><${Inline} field=${shortened(name)} /></dt>
            <dd><${Inline} field=${shortened(value)} /></dd>
          </div>`,
        )}
      </dl>`
    }
    ${
      count > shown.length &&
      html`<p class="hint">${plural(count - shown.length, "more header")} not shown.</p>`
    }
  </section>`;
}
