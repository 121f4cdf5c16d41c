// What a list lacks, because a node is down or the user has no right to see it.

import { html } from "../lib/html.js";
import { Notice, Spinner } from "./loaded.js";
import { Message } from "./message.js";

/** @typedef {import("../lib/api.js").Query<import("../lib/api.js").Gaps>} Details */

/** @param {{query: Details}} props */
export function Gaps({ query: { data, error } }) {
  const gaps = data?.gaps ?? (error ? [error.message] : []);
  if (gaps.length === 0) return null;
  const isDenied = data?.gap_kinds?.every((kind) => kind === "denied") ?? error?.isDenied;
  const look = isDenied
    ? { tone: "info", icon: "lock", title: "Your rights do not cover every figure" }
    : { tone: "warn", title: "Some figures are missing" };
  const sentences = gaps.map((gap) => gap[0].toUpperCase() + gap.slice(1));
  return html`<${Notice} ...${look}><${Message} text=${sentences.join("\n")} /><//>`;
}

/**
 * For the toolbar of a table whose details have not arrived yet.
 * @param {{query: Details}} props
 */
export function LoadingDetails({ query }) {
  if (query.data || !query.isLoading) return null;
  return html`<span aria-busy="true"><${Spinner} label="Loading details" /></span>`;
}
