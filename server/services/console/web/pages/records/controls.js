// The form that says which records to show.

import { time as localTime } from "../../lib/format.js";
import { html, useLayoutEffect, useState } from "../../lib/html.js";
import {
  Button,
  CheckboxField,
  NumberField,
  Segmented,
  SelectField,
  TextField,
} from "../../ui/index.js";
import { FilterField, FilterList } from "./filters.js";
import { MODES, search } from "./view.js";

/** @typedef {import("../../lib/api.js").Int} Int */
/** @typedef {import("./view.js").RecordsView} RecordsView */
/** @typedef {{partition: number, earliest: ?Int, latest: ?Int}} Partition */

const HOUR_MS = 3_600_000;
const MAX_OFFSET = 2n ** 63n - 1n;

/**
 * Text that is typed, and applied later. It follows the URL when the URL changes.
 * @param {string} applied
 */
function useDraft(applied) {
  const [value, onChange] = useState(applied);
  useLayoutEffect(() => onChange(applied), [applied]);
  return { field: { value, onChange }, value, isApplied: value === applied };
}

/**
 * @param {RecordsView} view
 * @param {Partition[]} partitions
 */
function partitionOptions({ mode, partition }, partitions) {
  const numbers = new Set([...partitions.map((one) => String(one.partition)), partition]);
  numbers.delete("");
  return [...(mode === "offset" ? [] : [{ value: "", label: "All" }]), ...numbers];
}

/** @param {string} mode */
function chooseMode(mode) {
  const time = mode === "time" ? Math.floor((Date.now() - HOUR_MS) / 1000) * 1000 : null;
  search({ mode: mode === "newest" ? null : mode, offset: null, time });
}

/** @param {{view: RecordsView}} props */
function ReadOptions({ view }) {
  return html`<div class="row">
    <${CheckboxField}
      label="Committed records only"
      value=${view.isCommitted}
      onChange=${(/** @type {boolean} */ isOn) => search({ committed: isOn ? null : "off" })}
    />
    <${CheckboxField}
      label="Decode with the schema registry"
      value=${view.decodes}
      onChange=${(/** @type {boolean} */ isOn) => search({ decode: isOn ? null : "off" })}
    />
  </div>`;
}

/** Applies a filter, an offset or a time that is typed, but not yet submitted. */
export function applyDrafts() {
  const form = document.querySelector(".records-controls.has-drafts");
  if (form instanceof HTMLFormElement) form.requestSubmit();
}

/** @param {boolean} hasDrafts */
const formClasses = (hasDrafts) => `records-controls${hasDrafts ? " has-drafts" : ""}`;

/** @param {{view: RecordsView, partitions: Partition[], onReload: () => void}} props */
export function Controls({ view, partitions, onReload }) {
  const { mode, filters } = view;
  const offset = useDraft(view.offset);
  const time = useDraft(view.time && localTime(Number(view.time)).replace(" ", "T"));
  const [filter, setFilter] = useState("");
  const { earliest, latest } = partitions.find((it) => `${it.partition}` === view.partition) ?? {};

  /** @param {Event} event */
  const submit = (event) => {
    event.preventDefault();
    const before = location.href;
    const ms = time.value && Math.max(0, new Date(time.value).getTime());
    search({
      mode: mode === "newest" ? null : mode,
      offset: mode === "offset" ? offset.value : null,
      time: mode === "time" ? ms : null,
      filter: [...new Set([...filters, filter.trimStart()])].filter(Boolean).join("\n"),
    });
    setFilter("");
    if (location.href === before) onReload();
  };
  const classes = formClasses(filter !== "" || !offset.isApplied || !time.isApplied);
  return html`<form class=${classes} role="search" aria-label="Records" onSubmit=${submit}>
    <div class="toolbar">
      <${Segmented} label="Start at" options=${MODES} value=${mode} onChange=${chooseMode} />
      <${SelectField}
        label="Partition"
        options=${partitionOptions(view, partitions)}
        value=${view.partition}
        onChange=${(/** @type {string} */ partition) => search({ partition })}
      />
      ${
        mode === "offset" &&
        html`<${NumberField}
          label="From offset"
          min=${0}
          max=${MAX_OFFSET}
          size="14"
          placeholder=${(latest ?? null) === null ? "" : `${earliest} to ${latest}`}
          ...${offset.field}
        />`
      }
      ${
        mode === "time" &&
        html`<${TextField}
          label="From local time"
          type="datetime-local"
          step="0.001"
          ...${time.field}
        />`
      }
      <${FilterField} value=${filter} onChange=${setFilter} />
      <${Button} type="submit" icon="search">Search<//>
    </div>
    <div class="spread">
      <${FilterList} filters=${filters} onEdit=${setFilter} />
      <${ReadOptions} view=${view} />
    </div>
  </form>`;
}
