// A modal dialog. The browser's own element traps the focus and closes on Escape.

import {
  createContext, createPortal, html, useId, useLayoutEffect, useRef, useState,
} from "../lib/html.js";
import { Button } from "./button.js";

/** @typedef {import("../lib/html.js").View} View */

/** Tables in a dialog keep their state out of the URL. */
export const InDialog = createContext(false);

const FIRST_FIELD = ":is(.dialog-body, .dialog-pinned) :is(input, select, textarea):enabled";

// The body's padding at its end hides nothing.
const PADDING_PX = 20;

/**
 * The part that scrolls. It says so while there is more below, since a scroll bar may be hidden.
 * @param {{children: View}} props
 */
function Body({ children }) {
  const body = useRef(/** @type {HTMLElement | null} */ (null));
  const [hasMore, setHasMore] = useState(false);
  const measure = () => {
    const { scrollHeight = 0, scrollTop = 0, clientHeight = 0 } = body.current ?? {};
    setHasMore(scrollHeight - scrollTop - clientHeight > PADDING_PX);
  };
  useLayoutEffect(() => {
    const observer = new ResizeObserver(measure);
    const parts = body.current ? [body.current, ...body.current.children] : [];
    for (const part of parts) observer.observe(part);
    return () => observer.disconnect();
  }, [children]);
  const scroll = () => body.current?.scrollBy(0, body.current.clientHeight - 2 * PADDING_PX);
  return html`
    <div class="dialog-body" ref=${body} onScroll=${measure}>${children}</div>
    <div class="dialog-more">
      ${hasMore && html`<${Button} small onClick=${scroll}>More below<//>`}
    </div>
  `;
}

/**
 * Open while it is rendered. With `onSubmit` the dialog is a form.
 * @param {{title: string, onClose: () => void, onSubmit?: () => void, wide?: boolean,
 *   pinned?: View, footer?: View, children: View}} props `pinned` does not scroll with the body.
 */
export function Dialog({ title, onClose, onSubmit, wide, pinned, footer, children }) {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const id = useId();
  useLayoutEffect(() => {
    const [element, opener] = [dialog.current, document.activeElement];
    element?.showModal();
    const field = element?.querySelector(FIRST_FIELD);
    if (field instanceof HTMLElement) field.focus();
    return () => {
      element?.close();
      if (opener instanceof HTMLElement) opener.focus({ preventScroll: true });
    };
  }, []);
  /** @param {Event} event */
  const submit = (event) => {
    event.preventDefault();
    onSubmit?.();
  };
  // Outside the opener's place, so that no style or form of a table cell or toolbar applies.
  return createPortal(
    html`<dialog
      ref=${dialog}
      class=${wide ? "dialog wide" : "dialog"}
      aria-labelledby=${id}
      onClose=${() => dialog.current && onClose()}
    >
      <${onSubmit ? "form" : "div"} class="dialog-frame" onSubmit=${onSubmit && submit}>
        <div class="dialog-head">
          <h2 id=${id}>${title}</h2>
          <${Button} kind="ghost" small icon="close" label="Close dialog" onClick=${onClose} />
        </div>
        <${InDialog.Provider} value=${true}>
          <${Body}>${children}<//>
          ${pinned && html`<div class="dialog-pinned">${pinned}</div>`}
        <//>
        ${footer && html`<div class="dialog-foot">${footer}</div>`}
      <//>
    </dialog>`,
    /** @type {HTMLElement} */ (document.getElementById("dialogs")),
  );
}
