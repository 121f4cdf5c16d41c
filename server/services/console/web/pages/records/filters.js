// Filters in the language of `corelog consume --filter`: the field, those in use, and the help.

import { visible } from "../../lib/format.js";
import { html, useState } from "../../lib/html.js";
import { Button, Dialog, TextField } from "../../ui/index.js";
import { search } from "./view.js";

const EXAMPLES = [
  ["key=order-17", "The key is this text"],
  ["value~timeout", "The value contains a match of this regular expression"],
  ["value~(?i)error|fail", "The same, in upper or lower case"],
  ["value.status!=paid", "A field of JSON is not this text"],
  ["value.items.0.price>=100", "A number in JSON; also <, <= and >"],
  ["value.paid_at>=2026-01-31", "A date or a time in JSON"],
  ["header.app!~^test", "A header contains no match"],
  ["header.trace-id", "The header is there"],
  ["!value", "The value is null: a tombstone"],
  ["timestamp>@-15m", "The last 15 minutes; also 2026-01-31T12:00:00Z"],
];

/** @param {{value: string, onChange: (value: string) => void}} props */
export function FilterField(props) {
  const placeholder = "value~text, key=…, value.price>100";
  return html`<div class="grow records-filter">
    <${TextField} label="Filter" mono placeholder=${placeholder} ...${props} />
  </div>`;
}

function focusField() {
  const field = document.querySelector(".records-filter input");
  if (field instanceof HTMLElement) field.focus();
}

/** @param {{filters: string[], onEdit: (filter: string) => void}} props */
export function FilterList({ filters, onEdit }) {
  const [hasHelp, setHelp] = useState(false);
  /** @param {string} filter */
  const remove = (filter) => {
    search({ filter: filters.filter((other) => other !== filter).join("\n") });
    focusField();
  };
  /** @param {string} filter */
  const edit = (filter) => {
    onEdit(filter);
    remove(filter);
  };
  /** @param {string} example */
  const pick = (example) => {
    onEdit(example);
    setHelp(false);
    // After the dialog has given the focus back.
    setTimeout(focusField);
  };
  return html`<div class="row records-chips">
    ${filters.map(
      (filter) => html`<span class="records-chip" key=${filter}>
        <button type="button" class="mono" title="Edit this filter" onClick=${() => edit(filter)}>
          ${visible(filter)}
        </button>
        <${Button}
          kind="ghost"
          small
          icon="close"
          label="Remove filter ${visible(filter)}"
          onClick=${() => remove(filter)}
        />
      </span>`,
    )}
    <${Button} kind="ghost" small icon="info" onClick=${() => setHelp(true)}>Filter help<//>
    ${hasHelp && html`<${Help} onPick=${pick} onClose=${() => setHelp(false)} />`}
  </div>`;
}

/** @param {{onPick: (example: string) => void, onClose: () => void}} props */
function Help({ onPick, onClose }) {
  return html`<${Dialog} title="Filters" wide onClose=${onClose}>
    <p>
      A filter is a field, an operator and a text, without spaces between them. The server scans
      the topic, and shows the records that meet all filters. Choose an example to start from.
    </p>
    <dl class="records-examples">
      ${EXAMPLES.map(
        ([example, meaning]) => html`<div>
          <dt><${Button} small class="mono" onClick=${() => onPick(example)}>${example}<//></dt>
          <dd>${meaning}</dd>
        </div>`,
      )}
    </dl>
    <p class="hint">
      The fields are key, value, key.PATH, value.PATH, header.NAME and timestamp. Filters see whole
      records, after decoding. Numbers and times are compared exactly.
    </p>
  <//>`;
}
