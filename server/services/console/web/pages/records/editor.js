// The fields of a record that is being written.

import { useCommand } from "../../lib/api.js";
import { integer } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import {
  Button,
  CheckboxField,
  Notice,
  PairsField,
  SelectField,
  TextArea,
  TextField,
} from "../../ui/index.js";
import { bytesOf, withEncoding } from "./draft.js";

/** @typedef {import("./draft.js").Draft} Draft */
/** @typedef {import("./draft.js").PartDraft} PartDraft */
/**
 * @typedef {{topic: string, part: import("./bytes.js").Part, draft: PartDraft,
 *   onChange: (draft: PartDraft) => void}} PartProps
 */

const ENCODINGS = [
  { value: "text", label: "Text" },
  { value: "schema", label: "JSON, by a schema" },
  { value: "base64", label: "Base64" },
  { value: "hex", label: "Hex" },
];
const EDITABLE_HEADERS = 100;

/** @param {{topic: string, draft: Draft, onChange: (draft: Draft) => void}} props */
export function Editor({ topic, draft, onChange }) {
  /** @param {keyof Draft} name */
  const setter = (name) => (/** @type {unknown} */ value) => onChange({ ...draft, [name]: value });
  const { key, value, isTombstone, headers } = draft;
  return html`
    <${PartFields} topic=${topic} part="key" draft=${key} onChange=${setter("key")} />
    ${
      !isTombstone &&
      html`<${PartFields} topic=${topic} part="value" draft=${value} onChange=${setter("value")} />`
    }
    <${CheckboxField}
      label="Tombstone"
      hint="A null value, which deletes the key from a compacted topic."
      value=${isTombstone}
      onChange=${setter("isTombstone")}
    />
    ${
      headers.length > EDITABLE_HEADERS
        ? html`<${Notice}>The ${integer(headers.length)} headers are sent unchanged.<//>`
        : html`<${PairsField}
            label="Headers"
            keyLabel="Header name"
            valueLabel="Header value"
            addLabel="Add header"
            value=${headers}
            onChange=${setter("headers")}
          />`
    }
  `;
}

/**
 * The properties of the field for one text of a key or a value.
 * @param {PartProps} props
 * @param {"text" | "subject" | "message"} name
 */
function field({ draft, onChange }, name) {
  /** @param {string} value */
  const change = (value) => onChange({ ...draft, kept: undefined, [name]: value });
  return { value: draft[name], onChange: change };
}

/**
 * A key looks like a field of one line, and acts like one. Shift and Enter begin a new line.
 * @param {KeyboardEvent & {currentTarget: HTMLTextAreaElement}} event
 */
function submitOnEnter(event) {
  if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
  event.preventDefault();
  event.currentTarget.form?.requestSubmit();
}

/** @param {PartProps} props */
function PartFields(props) {
  const { part, draft, onChange } = props;
  const label = part === "key" ? "Key" : "Value";
  if (draft.isLarge) {
    const replace = () => onChange({ ...draft, kept: undefined, isLarge: false });
    return html`<${Notice} actions=${html`<${Button} small onClick=${replace}>Replace<//>`}>
      The ${part} is too large to edit, and is sent unchanged.
    <//>`;
  }
  return html`<div class="records-editor">
    <${TextArea}
      label=${label}
      rows=${part === "key" ? 1 : 7}
      placeholder=${part === "key" && !draft.kept && draft.kept !== "" ? "No key" : undefined}
      error=${bytesOf(draft, part) === undefined && `This is not ${draft.encoding}.`}
      onKeyDown=${part === "key" ? submitOnEnter : undefined}
      ...${field(props, "text")}
    />
    <div class="stack">
      <${SelectField}
        label="${label} encoding"
        options=${ENCODINGS}
        value=${draft.encoding}
        onChange=${(/** @type {string} */ encoding) => onChange(withEncoding(draft, encoding))}
      />
      ${draft.encoding === "schema" && html`<${SchemaFields} ...${props} label=${label} />`}
    </div>
  </div>`;
}

/** @param {PartProps & {label: string}} props */
function SchemaFields(props) {
  const { topic, part, label } = props;
  /** @type {import("../../lib/api.js").Query<{subject: string}[]>} */
  const subjects = useCommand(["schema", "list"]);
  return html`
    <${TextField}
      label="${label} subject"
      placeholder="${topic}-${part}"
      hint="SUBJECT@2 chooses a version."
      suggestions=${subjects.data?.map(({ subject }) => subject)}
      ...${field(props, "subject")}
    />
    <${TextField}
      label="${label} message"
      placeholder="Protobuf only; the first"
      ...${field(props, "message")}
    />
  `;
}
