// The login form. It takes the place of the view, so the URL that was asked for stays.

import { html, useLayoutEffect, useRef, useState } from "../lib/html.js";
import { messageOf } from "../lib/http.js";
import { logIn } from "../lib/session.js";
import { signOnFailure, startSignOn } from "../lib/sign-on.js";
import { useStore } from "../lib/store.js";
import { Button } from "../ui/button.js";
import { Segmented, TextField, useForm } from "../ui/fields.js";
import { Notice } from "../ui/loaded.js";
import { ThemeSwitch } from "./sidebar.js";

const METHODS = [
  { value: "password", label: "Kafka user" },
  { value: "token", label: "OAuth" },
];

function SignOn() {
  const [isRunning, setRunning] = useState(false);
  const failure = useStore(signOnFailure);
  const onClick = async () => {
    if (isRunning) return;
    setRunning(true);
    await startSignOn();
    setRunning(false);
  };
  return html`
    ${failure && html`<${Notice} tone="bad" title="Could not log in">${failure}<//>`}
    <${Button} kind="primary" aria-disabled=${isRunning} onClick=${onClick}>
      Log in with single sign-on
    <//>
    <p class="muted">Or log in as a Kafka user:</p>
  `;
}

/** @param {{session: import("../lib/session.js").Session}} props */
export function Login({ session }) {
  const form = useForm({ method: "password", user: "", password: "", token: "" });
  const { method, user, password, token } = form.values;
  const [attempt, setAttempt] = useState({ isRunning: false, error: "" });
  const element = useRef(/** @type {HTMLFormElement | null} */ (null));
  /** @param {string} selector */
  const focus = (selector) => element.current?.querySelector(selector)?.closest("input")?.focus();
  useLayoutEffect(() => {
    document.title = "Log in · Corelog";
    if (session.has_sso) element.current?.querySelector(".primary")?.closest("button")?.focus();
    else focus(".field input");
  }, []);

  /** @param {Event} event */
  const onSubmit = async (event) => {
    event.preventDefault();
    if (attempt.isRunning) return;
    signOnFailure.set("");
    setAttempt({ isRunning: true, error: "" });
    try {
      await logIn(method === "token" ? { token: token.trim() } : { user, password });
    } catch (error) {
      setAttempt({ isRunning: false, error: messageOf(error) });
      form.set({ password: "", token: "" });
      focus("[type=password]");
    }
  };
  const secret = { type: "password", required: true };
  const kind = session.has_sso ? undefined : "primary";
  return html`<form class="login stack" ref=${element} onSubmit=${onSubmit}>
    <div class="spread">
      <img src="/assets/logo.svg" alt="" width="36" height="36" /><${ThemeSwitch} />
    </div>
    <div>
      <h1>Log in to Corelog</h1>
      <p class="muted">You will have the rights of your Kafka user.</p>
    </div>
    ${session.hasEnded && html`<${Notice}>Your session has ended. Log in to continue.<//>`}
    ${session.has_sso && html`<${SignOn} />`}
    ${session.takes_tokens &&
    html`<${Segmented} label="Method" options=${METHODS} ...${form.field("method")} />`}
    ${method === "token"
      ? html`<${TextField} key="token" label="Token" ...${secret} ...${form.field("token")} />`
      : html`
          <${TextField} label="User" autocomplete="username" required ...${form.field("user")} />
          <${TextField}
            label="Password"
            autocomplete="current-password"
            ...${secret}
            ...${form.field("password")}
          />
        `}
    ${attempt.error && html`<${Notice} tone="bad" title="Could not log in">${attempt.error}<//>`}
    <${Button} kind=${kind} type="submit" aria-disabled=${attempt.isRunning}>Log in<//>
  </form>`;
}
