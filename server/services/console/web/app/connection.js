// Fetches the session, and says so while the server does not answer.

import { html, useLayoutEffect, useState } from "../lib/html.js";
import { isReachable, messageOf } from "../lib/http.js";
import { refreshAll } from "../lib/query.js";
import { loadSession, session } from "../lib/session.js";
import { useStore } from "../lib/store.js";
import { Notice } from "../ui/loaded.js";

const RETRY_MS = 2000;
const TIMEOUT_MS = 10_000;

export function ConnectionBanner() {
  const isDown = !useStore(isReachable);
  const needsSession = useStore(session) === null;
  const [refusal, setRefusal] = useState("");
  useLayoutEffect(() => {
    if (!isDown && !needsSession) return undefined;
    let isWanted = true;
    let timer = 0;
    const probe = async () => {
      try {
        await loadSession(AbortSignal.timeout(TIMEOUT_MS));
      } catch (error) {
        setRefusal(messageOf(error));
        if (isWanted) timer = setTimeout(probe, RETRY_MS);
      }
    };
    if (isDown) timer = setTimeout(probe, RETRY_MS);
    else probe();
    return () => {
      isWanted = false;
      clearTimeout(timer);
      if (isDown && isReachable.value) refreshAll();
    };
  }, [isDown, needsSession]);

  if (!isDown && !(needsSession && refusal)) return null;
  const title = isDown ? "The console's server does not answer" : "The console is not available";
  return html`<div class="banner" role="alert">
    <${Notice} tone="warn" title=${title}>
      ${isDown ? "Trying again. The console of any other node shows the same cluster." : refusal}
    <//>
  </div>`;
}
