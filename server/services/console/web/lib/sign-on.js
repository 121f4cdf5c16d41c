// The page's part of a single sign-on: it goes to the provider, and posts the provider's answer.

import { messageOf, request } from "./http.js";
import { navigate } from "./router.js";
import { Store } from "./store.js";

/** The key of the view from which this tab has gone to the provider. */
const VIEW = "corelog-sign-on";

/** Why the last sign-on has failed. */
export const signOnFailure = new Store("");

export async function startSignOn() {
  signOnFailure.set("");
  try {
    const { url } = await (await request("POST", "/api/sso/start", { body: {} })).json();
    sessionStorage.setItem(VIEW, location.pathname + location.search);
    location.assign(url);
  } catch (error) {
    signOnFailure.set(messageOf(error));
  }
}

/** Opens a session, if the provider has sent the browser here. */
export async function finishSignOn() {
  if (location.pathname !== "/login/callback") return;
  const answer = Object.fromEntries(new URLSearchParams(location.search));
  const { code, state, iss, error, error_description: description } = answer;
  try {
    const view = sessionStorage.getItem(VIEW);
    sessionStorage.removeItem(VIEW);
    // The code leaves the history. Two slashes would name a host.
    navigate(view?.replace(/^\/+/, "/") ?? "/", { replace: true });
    if (code && state) await request("POST", "/api/sso/finish", { body: { code, state, iss } });
    // Anybody can write a link with these texts, so only a tab that has asked shows them.
    else if (view) signOnFailure.set(`The identity provider says: ${description ?? error}`);
  } catch (failure) {
    signOnFailure.set(messageOf(failure));
  }
}
