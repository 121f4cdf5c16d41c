// Buttons, and links that look like buttons.

import { html, useEffect, useState } from "../lib/html.js";
import { Icon } from "./icon.js";

/**
 * @param {{kind?: "primary" | "danger" | "ghost", icon?: string, small?: boolean, href?: string,
 *   label?: string, class?: string, children?: import("../lib/html.js").View}} props `label` names
 *   a button that shows only an icon. Other properties go to the element.
 */
export function Button({ kind, icon, small, label, children, class: more, ...rest }) {
  const classes = ["button", kind, small && "compact", !children && "square", more];
  const tag = rest.href === undefined ? "button" : "a";
  return html`<${tag}
    class=${classes.filter(Boolean).join(" ")}
    type=${tag === "button" ? "button" : undefined}
    aria-label=${label}
    title=${children ? undefined : label}
    ...${rest}
  >
    ${icon && html`<${Icon} name=${icon} />`}${children}
  <//>`;
}

/**
 * Browsers offer `navigator.clipboard` only over HTTPS and on loopback.
 * @param {string} text
 */
async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  /** @param {ClipboardEvent} event */
  const fill = (event) => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
  };
  document.addEventListener("copy", fill);
  const isCopied = document.execCommand("copy");
  document.removeEventListener("copy", fill);
  if (!isCopied) throw new Error("the browser refused to copy");
}

/** @param {{text: string | (() => string), label?: string}} props */
export function CopyButton({ text, label = "Copy" }) {
  const [result, setResult] = useState("");
  useEffect(() => {
    const timer = result ? setTimeout(() => setResult(""), 2000) : 0;
    return () => clearTimeout(timer);
  }, [result]);
  const onClick = () =>
    copy(typeof text === "function" ? text() : text).then(
      () => setResult("Copied"),
      () => setResult("The browser refused to copy"),
    );
  const icon = result === "" ? "copy" : result === "Copied" ? "check" : "warn";
  return html`<span class="copy">
    <${Button} kind="ghost" small icon=${icon} label=${label} onClick=${onClick} />
    <span class="sr-only" aria-live="polite">${result}</span>
  </span>`;
}
