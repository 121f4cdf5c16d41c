// A table with search, sort and pages. Only one page is drawn, so 10,000 rows cost little.

import { integer, MISSING } from "../lib/format.js";
import { Fragment, html, useContext, useMemo, useState } from "../lib/html.js";
import { setParams, useRoute } from "../lib/router.js";
import { Button } from "./button.js";
import { InDialog } from "./dialog.js";
import { SearchBox } from "./fields.js";
import { Icon } from "./icon.js";

/** @typedef {import("../lib/html.js").View} View */
/**
 * @template Row
 * @typedef {object} Column
 * @property {string} key
 * @property {string} label
 * @property {(row: Row) => any} [value] For sort and search; by default `row[key]`.
 * @property {(row: Row) => View} [render]
 * @property {boolean} [numeric]
 * @property {boolean} [sortable]
 * @property {boolean} [wrap]
 * @property {boolean} [hideLabel] For a column of buttons.
 */
/** @typedef {{q: string, sort: string, page: string}} State */

const COLLATOR = new Intl.Collator("en", { numeric: true });

/** @type {(column: Column<any>, row: any) => any} */
const valueOf = (column, row) => (column.value ? column.value(row) : row[column.key]);
/** @type {(value: any) => string} */
const textOf = (value) => (Array.isArray(value) ? value.join(", ") : String(value ?? ""));

/**
 * The rows that hold every word of the search, in order. Missing values sort last.
 * @template Row
 * @param {Row[]} rows
 * @param {Column<Row>[]} columns
 * @param {string} search
 * @param {string} sort
 */
function select(rows, columns, search, sort) {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  const searched = columns.filter((column) => !column.numeric);
  /** @param {Row} row */
  const matches = (row) => {
    const text = searched
      .map((column) => textOf(valueOf(column, row)))
      .join("\n")
      .toLowerCase();
    return words.every((word) => text.includes(word));
  };
  const found = words.length > 0 ? rows.filter(matches) : rows;
  const column = columns.find(({ key }) => key === sort.replace(/^-/, ""));
  if (!column) return found;
  const direction = sort.startsWith("-") ? -1 : 1;
  const keyed = found.map((row) => ({ row, value: valueOf(column, row) ?? null }));
  keyed.sort(({ value: a }, { value: b }) => {
    if (a === null || b === null) return Number(a === null) - Number(b === null);
    const isText = typeof a === "string" || typeof a === "object";
    return (
      direction * (isText ? COLLATOR.compare(textOf(a), textOf(b)) : Number(a > b) - Number(a < b))
    );
  });
  return keyed.map(({ row }) => row);
}

/**
 * @param {string} id
 * @returns {[State, (change: Partial<State>) => void]}
 */
function useTableState(id) {
  const { params } = useRoute();
  const [local, setLocal] = useState({ q: "", sort: "", page: "" });
  if (useContext(InDialog)) return [local, (change) => setLocal({ ...local, ...change })];
  const prefix = id ? `${id}.` : "";
  const [q, sort, page] = ["q", "sort", "page"].map((name) => params.get(prefix + name) ?? "");
  /** @param {Partial<State>} change */
  const set = (change) =>
    setParams(Object.fromEntries(Object.entries(change).map(([name, v]) => [prefix + name, v])));
  return [{ q, sort, page }, set];
}

/** @param {{column: Column<any>, sort: string, onSort: (sort: string) => void}} props */
function Heading({ column, sort, onSort }) {
  const { key, label, numeric, hideLabel, sortable = true } = column;
  if (hideLabel || !label)
    return html`<th scope="col"><span class="sr-only">${label || key}</span></th>`;
  const order = sort === key ? "ascending" : sort === `-${key}` ? "descending" : undefined;
  const descends = order ? order === "ascending" : numeric;
  return html`<th scope="col" class=${numeric ? "num" : undefined} aria-sort=${order}>
    ${sortable
      ? html`<button type="button" onClick=${() => onSort(descends ? `-${key}` : key)}>
          ${label}<${Icon} name=${order === "ascending" ? "up" : "down"} />
        </button>`
      : label}
  </th>`;
}

/** @param {{row: any, columns: Column<any>[], expand?: (row: any) => View}} props */
function TableRow({ row, columns, expand }) {
  const [isOpen, setOpen] = useState(false);
  const cells = columns.map((column) => {
    const { render, numeric, wrap, hideLabel } = column;
    const kind = numeric ? "num" : wrap ? "wrap" : hideLabel ? "buttons" : undefined;
    if (render) return html`<td class=${kind}>${render(row)}</td>`;
    const value = valueOf(column, row);
    const text = numeric && typeof value !== "string" ? integer(value) : textOf(value);
    return html`<td class=${kind}>${text || MISSING}</td>`;
  });
  if (!expand) return html`<tr>${cells}</tr>`;
  /** @param {MouseEvent & {target: Element}} event */
  const onClick = ({ target }) => {
    if (!target.closest("a, button, input") && getSelection()?.isCollapsed) setOpen(!isOpen);
  };
  return html`<${Fragment}>
    <tr class=${isOpen ? "expandable open" : "expandable"} onClick=${onClick}>
      <td class="toggle">
        <${Button}
          kind="ghost"
          small
          icon=${isOpen ? "down" : "right"}
          label="Details"
          aria-expanded=${isOpen}
          onClick=${() => setOpen(!isOpen)}
        />
      </td>
      ${cells}
    </tr>
    ${isOpen &&
    html`<tr class="details">
      <td colspan=${columns.length + 1}><div class="stack">${expand(row)}</div></td>
    </tr>`}
  <//>`;
}

/** @param {{page: number, size: number, total: number, onPage: (page: number) => void}} props */
function Pager({ page, size, total, onPage }) {
  const pages = Math.ceil(total / size);
  /** @type {(to: number, icon: string, label: string) => View} */
  const step = (to, icon, label) => {
    const exists = to >= 1 && to <= pages;
    // Not `disabled`, which would drop the focus on the last page.
    const state = { "aria-disabled": !exists, onClick: () => exists && onPage(to) };
    return html`<${Button} small icon=${icon} label=${label} ...${state} />`;
  };
  const [first, last] = [(page - 1) * size + 1, Math.min(total, page * size)];
  return html`<div class="pager spread">
    <span>${integer(first)}–${integer(last)} of ${integer(total)}</span>
    <span class="row">
      Page ${integer(page)} of ${integer(pages)}
      ${step(page - 1, "left", "Previous page")}${step(page + 1, "right", "Next page")}
    </span>
  </div>`;
}

/**
 * @template Row
 * @param {{label: string, rows: Row[], columns: Column<Row>[], rowKey?: (row: Row) => unknown,
 *   id?: string, search?: string, sort?: string, pageSize?: number, toolbar?: View, empty?: View,
 *   expand?: (row: Row) => View}} props `id` is the prefix of the table's URL parameters.
 */
export function Table({ label, rows, columns, rowKey, search, toolbar, expand, ...options }) {
  const { id = "", pageSize = 50, empty = "Nothing to show" } = options;
  const [state, set] = useTableState(id);
  const [q, sort] = [search ? state.q : "", state.sort || (options.sort ?? "")];
  const found = useMemo(() => select(rows, columns, q, sort), [rows, columns, q, sort]);
  const lastPage = Math.ceil(found.length / pageSize);
  const page = Math.max(1, Math.min(lastPage, Math.floor(Number(state.page)) || 1));
  const start = (page - 1) * pageSize;
  const onSort = (/** @type {string} */ by) => set({ sort: by, page: "" });
  const onSearch = (/** @type {string} */ text) => set({ q: text, page: "" });
  const onPage = (/** @type {number} */ to) => set({ page: to > 1 ? String(to) : "" });
  const body = found.slice(start, start + pageSize).map((row, index) => {
    const key = rowKey ? rowKey(row) : start + index;
    return html`<${TableRow} key=${key} row=${row} columns=${columns} expand=${expand} />`;
  });
  return html`<div class="table">
    ${(search || toolbar) &&
    html`<div class="table-tools">
      ${search && html`<${SearchBox} label=${search} value=${q} onChange=${onSearch} />`}${toolbar}
      ${search &&
      html`<span class="table-count" aria-live="polite">
        ${q && `${integer(found.length)} of ${integer(rows.length)}`}
      </span>`}
    </div>`}
    <div class="table-scroll" role="group" aria-label="${label} table" tabindex="0">
      <table aria-label=${label}>
        <thead>
          <tr>
            ${expand && html`<th scope="col"><span class="sr-only">Details</span></th>`}
            ${columns.map((column) => html`<${Heading} ...${{ column, sort, onSort }} />`)}
          </tr>
        </thead>
        <tbody>${body}</tbody>
      </table>
    </div>
    ${found.length === 0 &&
    html`<div class="table-empty">${rows.length > 0 ? `Nothing matches “${q}”` : empty}</div>`}
    ${lastPage > 1 &&
    html`<${Pager} page=${page} size=${pageSize} total=${found.length} onPage=${onPage} />`}
  </div>`;
}
