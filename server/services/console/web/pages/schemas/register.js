// Registers a schema, and checks one without registering it.

import { flag } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { navigate, paths } from "../../lib/router.js";
import { Action } from "../../ui/action.js";
import { CheckboxField, PairsField, SelectField, TextArea, TextField } from "../../ui/fields.js";
import { Notice, useForm } from "../../ui/index.js";
import { endsLikeVersion, FORMATS, versionName } from "./model.js";

/** @typedef {import("./model.js").Details} Details */
/**
 * @typedef {{exists: boolean, is_compatible: boolean, reasons: string[], version?: number}} Verdict
 */
/** @typedef {import("../../lib/api.js").Outcome} Outcome */

const PADDED = "This name begins or ends with a space, so no topic's serializer would find it.";

/**
 * A form that starts from the latest version, and its commands, which are null while it is
 * incomplete.
 * @param {string} subject
 * @param {Details | undefined} latest
 */
function useDraft(subject, latest) {
  const form = useForm({
    subject,
    format: latest?.schemaType.toLowerCase() ?? "avro",
    text: latest?.indented ?? "",
    references: (latest?.references ?? []).map((one) => ({
      key: one.name,
      value: versionName(one),
    })),
    normalize: false,
  });
  const { subject: name, format, text, references, normalize } = form.values;
  const given = references.filter(({ key, value }) => key || value);
  const flags = [
    ...flag("format", format),
    ...given.flatMap(({ key, value }) => flag("reference", `${key}=${value}`)),
    ...flag("normalize", normalize),
  ];
  /** @type {(verb: string, target: string) => string[] | null} */
  const command = (verb, target) =>
    name && text.trim() ? ["schema", verb, ...flags, "--", target, "-"] : null;
  const check = command("check", endsLikeVersion(name) ? `${name}@latest` : name);
  return { form, input: text, register: command("register", name), check };
}

/** @param {{form: ReturnType<typeof useDraft>["form"], asksSubject?: boolean}} props */
function Fields({ form, asksSubject }) {
  const { subject } = form.values;
  return html`
    <div class="fields">
      ${
        asksSubject &&
        html`<${TextField}
          label="Subject"
          hint="TOPIC-value or TOPIC-key for a topic's records"
          error=${subject !== subject.trim() && PADDED}
          mono
          required
          ...${form.field("subject")}
        />`
      }
      <${SelectField} label="Format" options=${FORMATS} ...${form.field("format")} />
    </div>
    <${TextArea} label="Schema" rows=${9} required ...${form.field("text")} />
    <${PairsField}
      label="References"
      keyLabel="Name"
      valueLabel="Subject@version"
      addLabel="Add reference"
      hint="The name is an Avro full name, the path of an import, or a $ref."
      ...${form.field("references")}
    />
    <${CheckboxField}
      label="Normalize"
      hint="Two spellings of one schema get one id."
      ...${form.field("normalize")}
    />
  `;
}

/** @param {Verdict} verdict */
function showVerdict({ exists, is_compatible, reasons, version }) {
  if (version !== undefined) {
    return html`<${Notice} title="This is already version ${version}">
      Registering it changes nothing.
      ${!is_compatible && `As a new version it would be refused: ${reasons.join(". ")}.`}
    <//>`;
  }
  if (is_compatible) {
    const title = exists ? "Compatible with the subject" : "Valid, and the subject's first version";
    return html`<${Notice} tone="ok" title=${title} />`;
  }
  return html`<${Notice} tone="warn" title="The subject would refuse this schema">
    <ul class="schema-reasons">${reasons.map((reason) => html`<li>${reason}</li>`)}</ul>
  <//>`;
}

/**
 * Without `subject` the form asks for one.
 * @param {{subject?: string, latest?: Details}} props
 */
export function Register({ subject, latest }) {
  const { form, input, register, check } = useDraft(subject ?? "", latest);
  return html`<${Action}
    label=${subject ? "New version" : "Register schema"}
    submit="Register"
    icon="plus"
    kind="primary"
    wide
    disabled=${Boolean(subject && !latest)}
    args=${register}
    input=${input}
    preview=${check}
    renderPreview=${showVerdict}
    done=${(/** @type {Outcome} */ { value }) =>
      value.existed ? `This is already version ${value.version}` : "Registered the schema"}
    onOpen=${form.reset}
    onDone=${(/** @type {Outcome} */ { value }) =>
      navigate(paths.subject(value.subject, value.version))}
  >
    <${Fields} form=${form} asksSubject=${!subject} />
  <//>`;
}

/** @param {{subject: string, latest?: Details}} props */
export function Check({ subject, latest }) {
  const { form, input, check } = useDraft(subject, latest);
  return html`<${Action}
    label="Check"
    title="Check a schema"
    icon="check"
    wide
    reads
    disabled=${!latest}
    args=${check}
    input=${input}
    renderResult=${showVerdict}
    onOpen=${form.reset}
  >
    <p class="muted">Tests a schema at the subject's compatibility level, and registers nothing.</p>
    <${Fields} form=${form} />
  <//>`;
}
