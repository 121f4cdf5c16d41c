// The table of records: one line each.

import { bytes, visible } from "../../lib/format.js";
import { html, useMemo } from "../../lib/html.js";
import { setParams, withParams } from "../../lib/router.js";
import { Badge, Time } from "../../ui/index.js";
import { isTruncated, printed, readable, sizeOf, toBytes, toHex } from "./bytes.js";
import { placeName } from "./view.js";

/** @typedef {import("./bytes.js").KafkaRecord} KafkaRecord */

/**
 * A field on one line: as text, or else in hex.
 * @param {{field: import("./bytes.js").Field, missing?: string}} props
 */
export function Inline({ field, missing = "null" }) {
  if (field === null) return html`<i class="muted">${missing}</i>`;
  if (field === "") return html`<i class="muted">empty</i>`;
  const [whole, more] = [printed(field), isTruncated(field) ? "…" : ""];
  const text = readable(whole);
  if (text !== null) return html`<bdi class="mono">${visible(text)}${more}</bdi>`;
  return html`<span class="mono"><i class="muted">hex </i>${toHex(toBytes(whole))}${more}</span>`;
}

/** @param {{record: KafkaRecord, part: import("./bytes.js").Part}} props */
function Cell({ record, part }) {
  const error = record[`${part}_error`];
  return html`<td class="records-${part}">
    ${error && html`<${Badge} tone="warn" title=${visible(error)}>Not decoded<//>`}
    <${Inline} field=${record[part]} missing=${part === "value" ? "tombstone" : "null"} />
  </td>`;
}

/** @param {{record: KafkaRecord, isSelected: boolean}} props */
function Row({ record, isSelected }) {
  const place = placeName(record);
  const url = withParams({ record: place });
  // A live view redraws twice a second, and most of its rows stay.
  return useMemo(
    () => html`<tr class=${isSelected ? "expandable open" : "expandable"} data-place=${place}>
      <td class="records-time"><${Time} ms=${record.timestamp} /></td>
      <td class="num records-partition">${record.partition}</td>
      <td class="num">
        <a
          href=${url}
          aria-label="Offset ${record.offset} of partition ${record.partition}"
          aria-current=${isSelected ? "true" : undefined}
          children=${String(record.offset)}
        />
      </td>
      <${Cell} record=${record} part="key" />
      <${Cell} record=${record} part="value" />
      <td class="num records-extra">${record.headers.length + (record.omitted_headers ?? 0)}</td>
      <td class="num records-extra">${bytes(sizeOf(record))}</td>
    </tr>`,
    [record, isSelected, url],
  );
}

/**
 * The arrow keys move between the rows. Open details follow.
 * @param {KeyboardEvent & {target: Element}} event
 * @param {boolean} hasDetails
 */
function move(event, hasDetails) {
  const row = event.target.closest("tr");
  const { previousElementSibling: above, nextElementSibling: below } = row ?? {};
  const next = event.key === "ArrowDown" ? below : event.key === "ArrowUp" ? above : null;
  if (!(next instanceof HTMLElement)) return;
  event.preventDefault();
  next.querySelector("a")?.focus();
  if (hasDetails) setParams({ record: next.dataset.place });
}

/**
 * @param {{rows: KafkaRecord[], selected: import("./view.js").Place | null,
 *   onOpen?: () => void}} props
 */
export function RecordTable({ rows, selected, onOpen }) {
  const open = selected && placeName(selected);
  /** @param {MouseEvent & {target: Element}} event */
  const onClick = ({ target }) => {
    if (target.closest("a")) onOpen?.();
    else if (getSelection()?.isCollapsed) {
      const link = target.closest("tr")?.querySelector("a");
      link?.focus({ preventScroll: true });
      link?.click();
    }
  };
  /** @param {KeyboardEvent & {target: Element}} event */
  const onKeyDown = (event) => move(event, open !== null);
  return html`<div class="table-scroll" role="group" aria-label="Records table" tabindex="0">
    <table aria-label="Records">
      <thead>
        <tr>
          <th scope="col" class="records-time">Time</th>
          <th scope="col" class="num records-partition">Partition</th>
          <th scope="col" class="num">Offset</th>
          <th scope="col">Key</th>
          <th scope="col">Value</th>
          <th scope="col" class="num records-extra">Headers</th>
          <th scope="col" class="num records-extra">Size</th>
        </tr>
      </thead>
      <tbody onClick=${onClick} onKeyDown=${onKeyDown}>
        ${rows.map((record) => {
          const place = placeName(record);
          return html`<${Row} key=${place} record=${record} isSelected=${place === open} />`;
        })}
      </tbody>
    </table>
  </div>`;
}
