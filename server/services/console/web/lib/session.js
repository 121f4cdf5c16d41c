// Who is logged in, and what the server allows.

import { loginDemands, request } from "./http.js";
import { finishSignOn, signOnFailure } from "./sign-on.js";
import { Store, useStore } from "./store.js";

/**
 * @typedef {object} Session Before a login the server sends only the first four properties.
 * @property {string | null} principal
 * @property {boolean} has_login
 * @property {boolean} takes_tokens
 * @property {boolean} has_sso
 * @property {string[]} groups Each as `Group:NAME`.
 * @property {boolean} read_only
 * @property {boolean} may_export
 * @property {number} node_id
 * @property {string} version
 * @property {string} bootstrap
 * @property {string | null} [registry] The URL of the schema registry, if its listener is on.
 * @property {string[]} connect
 * @property {boolean} [hasEnded] The server, not the user, ended the last session.
 */

/** Null until the server has answered. */
export const session = new Store(/** @type {Session | null} */ (null));

const signedOn = finishSignOn();

loginDemands.subscribe(() => {
  const old = session.value;
  if (old?.principal) session.set({ ...old, principal: null, has_login: true, hasEnded: true });
});

// Another tab may have logged in or out. The banner reports a failure.
document.addEventListener("visibilitychange", () => {
  if (!document.hidden) loadSession().catch(() => {});
});

/** For the pages, which are shown only in a session. */
export function useSession() {
  return /** @type {Session} */ (useStore(session));
}

/** @param {AbortSignal} [signal] */
export async function loadSession(signal) {
  await signedOn;
  const loaded = await (await request("GET", "/api/session", { signal })).json();
  const hadOne = Boolean(session.value?.principal || session.value?.hasEnded);
  if (loaded.principal) signOnFailure.set("");
  session.set({ ...loaded, hasEnded: hadOne && !loaded.principal });
}

/** @param {{user: string, password: string} | {token: string}} body */
export async function logIn(body) {
  session.set(await (await request("POST", "/api/session", { body })).json());
}

export async function logOut() {
  const { logout_url: atProvider } = await (await request("DELETE", "/api/session")).json();
  if (session.value) session.set({ ...session.value, principal: null, hasEnded: false });
  if (atProvider) location.assign(atProvider);
}
