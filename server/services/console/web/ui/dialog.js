// A modal dialog. The browser's own element traps the focus and closes on Escape.

import { createContext, createPortal, html, useId, useLayoutEffect, useRef } from "../lib/html.js";
import { Button } from "./button.js";

/** @typedef {import("../lib/html.js").View} View */

/** Tables in a dialog keep their state out of the URL. */
export const InDialog = createContext(false);

const FIRST_FIELD = ".dialog-body :is(input, select, textarea):enabled";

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
        <div class="dialog-body"><${InDialog.Provider} value=${true}>${children}<//></div>
        ${pinned && html`<div class="dialog-pinned">${pinned}</div>`}
        ${footer && html`<div class="dialog-foot">${footer}</div>`}
      <//>
    </dialog>`,
    /** @type {HTMLElement} */ (document.getElementById("dialogs")),
  );
}
