// A message of a command, as a page shows it.

import { createContext, html, useContext } from "../lib/html.js";

/** How the parser of the command line begins a refusal: the value, and the flag if there is one. */
const REFUSED_VALUE = /^invalid value '(.*?)' for '(?:--([\w-]+))?.*?': /;

/** Rewords the plain parts of messages. A dialog names its fields in place of flags. */
export const Wording = createContext((/** @type {string} */ text) => text);

/**
 * The command line's messages put commands and names in backticks.
 * @param {{text: string}} props
 */
export function Message({ text }) {
  const reword = useContext(Wording);
  const parts = text.split(/`([^`\n]*)`/);
  return html`<span class="message lines">
    ${parts.map((part, index) => (index % 2 ? html`<code>${part}</code>` : reword(part)))}
  </span>`;
}

/**
 * The labels and values of the fields in a form.
 * @param {Element | null} form
 */
function fieldsOf(form) {
  return [...(form?.querySelectorAll("label") ?? [])].flatMap(({ control, textContent }) =>
    control && "value" in control ? [{ label: textContent ?? "", value: control.value }] : [],
  );
}

/**
 * Puts the labels of a form's fields in place of flags. A flag belongs to the field that `labels`
 * names, or that has the flag's name; a refused value belongs to the only field that has it.
 * @param {string} text
 * @param {Element | null} form
 * @param {Record<string, string>} [labels] By the name of the flag.
 */
export function withLabels(text, form, labels = {}) {
  const fields = fieldsOf(form);
  /** @param {string} flag */
  const ofFlag = (flag) =>
    Object.hasOwn(labels, flag)
      ? labels[flag]
      : fields.find(({ label }) => label.toLowerCase().replaceAll(" ", "-") === flag)?.label;
  /** @param {string} word A value, or `KEY=VALUE`. */
  const ofValue = (word) => {
    const found = fields.filter(({ value }) => value === word || word.endsWith(`=${value}`));
    return found.length === 1 ? found[0].label : undefined;
  };
  const [refusal, word = "", flag = ""] = REFUSED_VALUE.exec(text) ?? [];
  const refused = refusal && (ofFlag(flag) ?? ofValue(word));
  if (refused) return `${refused}: ${text.slice(refusal.length)}`;
  return text.replace(/(?<![\w-])--([a-z][a-z-]*)/g, (whole, name) =>
    ofFlag(name) ? `“${ofFlag(name)}”` : whole,
  );
}
