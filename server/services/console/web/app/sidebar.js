// The navigation, the user and the node. On a narrow screen it folds into a bar with a menu.

import { html, useLayoutEffect, useRef, useState } from "../lib/html.js";
import { messageOf } from "../lib/http.js";
import { paths, useRoute } from "../lib/router.js";
import { logOut, useSession } from "../lib/session.js";
import { useStore } from "../lib/store.js";
import { switchTheme, theme } from "../lib/theme.js";
import { Button } from "../ui/button.js";
import { Badge } from "../ui/display.js";
import { Icon } from "../ui/icon.js";
import { toast } from "../ui/toast.js";
import { AREAS } from "./areas.js";
import { Jobs } from "./jobs.js";

export function ThemeSwitch() {
  const [icon, other] = useStore(theme) === "dark" ? ["sun", "light"] : ["moon", "dark"];
  const label = `Switch to the ${other} theme`;
  return html`<${Button} kind="ghost" icon=${icon} label=${label} onClick=${switchTheme} />`;
}

/** @param {{path: string}} props */
function Navigation({ path }) {
  return html`<nav aria-label="Main">
    ${AREAS.map(
      (area, index) => html`
        ${area.section !== AREAS[index - 1]?.section && html`<p>${area.section}</p>`}
        <a class="nav-item" href=${area.path} aria-current=${area.path === path ? "page" : null}>
          <${Icon} name=${area.id} />${area.label}
        </a>
      `,
    )}
  </nav>`;
}

function Account() {
  const { principal, groups = [], has_login: hasLogin, node_id: node, version } = useSession();
  const leave = () =>
    logOut().catch((error) => toast(`Not logged out: ${messageOf(error)}`, "bad"));
  return html`<div class="account">
    <div class="grow">
      <div class="truncate strong" title=${[principal, ...groups].join("\n")}>
        ${principal === "User:ANONYMOUS" ? "No login" : principal?.replace(/^User:/, "")}
      </div>
      <a class="small" href=${paths.node(node)} title="The node that serves this console">
        Node ${node} · ${version}
      </a>
    </div>
    <${ThemeSwitch} />
    ${hasLogin && html`<${Button} kind="ghost" icon="logout" label="Log out" onClick=${leave} />`}
  </div>`;
}

export function Sidebar() {
  const route = useRoute();
  const [isOpen, setOpen] = useState(false);
  const header = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => setOpen(false), [route]);
  /** @param {KeyboardEvent} event */
  const onKeyDown = ({ key }) => {
    if (key !== "Escape" || !isOpen) return;
    setOpen(false);
    header.current?.querySelector("button")?.focus();
  };
  /** @param {MouseEvent & {target: Element}} event */
  const onClick = ({ target }) => target.closest("a") && setOpen(false);
  const classes = isOpen ? "sidebar open" : "sidebar";
  return html`<header class=${classes} ref=${header} onKeyDown=${onKeyDown}>
    <div class="sidebar-top">
      <a class="brand" href="/">
        <img src="/assets/logo.svg" alt="" width="24" height="24" />Corelog
      </a>
      ${useSession().read_only && html`<${Badge} icon="lock">Read-only<//>`}
      <${Button}
        kind="ghost"
        class="menu"
        icon=${isOpen ? "close" : "menu"}
        label="Menu"
        aria-expanded=${isOpen}
        onClick=${() => setOpen(!isOpen)}
      />
    </div>
    <div class="sidebar-panel" onClick=${onClick}>
      <${Navigation} path=${route.path} /><${Jobs} /><${Account} />
    </div>
  </header>`;
}
