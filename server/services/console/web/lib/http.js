// Requests to the console's server, and what their failures say about the server and the session.

import { Store } from "./store.js";

/** False from a request that got no answer until the next answer. */
export const isReachable = new Store(true);
/** Counts the answers that said "log in". */
export const loginDemands = new Store(0);

/**
 * @typedef {"denied" | "no_topic" | "no_group" | "no_transactional_id" | "no_authorizer" |
 *   "stopped" | "other"} FailureKind
 */

/** A refused request or a failed command. */
export class CommandError extends Error {
  /**
   * @param {string} message
   * @param {{status?: number, exit?: number, value?: any, kind?: FailureKind}} [details]
   *   Status 0 means no answer.
   */
  constructor(message, { status, exit, value, kind = status === 403 ? "denied" : "other" } = {}) {
    super(message);
    this.status = status;
    this.exit = exit;
    this.value = value;
    this.kind = kind;
    this.isDenied = kind === "denied";
  }
}

/** @param {unknown} error */
export function isAbort(error) {
  return error instanceof DOMException && error.name === "AbortError";
}

/** @param {unknown} error */
export function messageOf(error) {
  return error instanceof Error ? error.message : String(error);
}

/**
 * Resolves with a successful response, whose body is still unread.
 * @param {string} method
 * @param {string} path
 * @param {{body?: unknown, signal?: AbortSignal}} [options]
 */
export async function request(method, path, { body, signal } = {}) {
  const headers = body === undefined ? undefined : { "Content-Type": "application/json" };
  let response;
  try {
    response = await fetch(path, { method, headers, signal, body: JSON.stringify(body) });
  } catch (error) {
    if (isAbort(error)) throw error;
    isReachable.set(false);
    throw new CommandError("The console's server does not answer.", { status: 0 });
  }
  const { status } = response;
  // A proxy answers with these two for a server that is down.
  isReachable.set(status !== 502 && status !== 504);
  if (response.ok) return response;
  if (status === 401 && path !== "/api/session") loginDemands.set(loginDemands.value + 1);
  const refusal = await response.json().catch(() => null);
  throw new CommandError(refusal?.message ?? `The server answered with HTTP ${status}.`, {
    status,
  });
}

/**
 * Yields the complete lines of each chunk of a body. Each byte is searched once.
 * @param {Response} response
 * @returns {AsyncGenerator<string[]>}
 */
export async function* lines(response) {
  if (!response.body) return;
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  let rest = "";
  try {
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      const parts = decoder.decode(chunk.value, { stream: true }).split("\n");
      parts[0] = rest + parts[0];
      rest = parts.pop() ?? "";
      yield parts;
    }
  } catch (error) {
    if (isAbort(error)) throw error;
    throw new CommandError("The connection to the console's server broke.", { status: 0 });
  } finally {
    // Frees the connection if the caller stops early. A broken stream rejects this again.
    reader.cancel().catch(() => {});
  }
}
