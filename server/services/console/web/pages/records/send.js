// The actions that write a record: Produce, and Send again.

import { run, useCommand, useQuery } from "../../lib/api.js";
import { html, useMemo, useState } from "../../lib/html.js";
import { setParams } from "../../lib/router.js";
import {
  Action,
  CheckboxField,
  Loaded,
  NumberField,
  SelectField,
  TextField,
  useForm,
} from "../../ui/index.js";
import { sizeOf } from "./bytes.js";
import { DeliveryFields } from "./delivery.js";
import { draftOf, haveSameKey, NEW_DRAFT, produceCommand } from "./draft.js";
import { Editor } from "./editor.js";
import { recordCommand } from "./view.js";

/** @typedef {import("./bytes.js").KafkaRecord} KafkaRecord */
/** @typedef {import("./draft.js").Draft} Draft */

const CODECS = ["none", "gzip", "snappy", "lz4", "zstd"];
// A larger record may have fitted its topic only because its batch was compressed.
const COMPRESSED_FROM_BYTES = 1_000_000;

/**
 * @param {{form: {field: (name: "partition" | "compression") => object}, usual?: string}} props
 *   `usual` is the partition unless the user chooses one.
 */
function TargetFields({ form, usual }) {
  return html`
    <${NumberField}
      label="To partition"
      min=${0}
      placeholder=${usual ? `${usual}, as the original` : "By the key"}
      ...${form.field("partition")}
    />
    <${SelectField} label="Compression" options=${CODECS} ...${form.field("compression")} />
  `;
}

/**
 * The draft stays after a record is sent, for the next record.
 * @param {{view: import("./view.js").RecordsView, onDone: () => void}} props
 */
export function Produce({ view: { topic, mode }, onDone }) {
  const [draft, setDraft] = useState(NEW_DRAFT);
  const form = useForm({ partition: "", compression: "none", deliver: "now", delay: "", time: "" });
  /** @param {import("../../lib/api.js").Outcome} outcome */
  const show = ({ value }) => {
    const [written] = value.partitions;
    if (mode !== "live") setParams({ record: `${written.partition}:${written.first_offset}` });
    onDone();
  };
  return html`<${Action}
    label="Produce"
    title="Produce a record"
    icon="send"
    kind="primary"
    wide
    done="The record was written to ${topic}"
    onOpen=${() => form.set({ partition: "" })}
    onDone=${show}
    ...${produceCommand(draft, { topic, ...form.values })}
  >
    <${Editor} topic=${topic} draft=${draft} onChange=${setDraft} />
    <div class="fields"><${TargetFields} form=${form} /></div>
    <${DeliveryFields} topic=${topic} form=${form} />
  <//>`;
}

/**
 * The details may be truncated or decoded, so the stored record is read again, whole.
 * @param {string} topic
 * @param {KafkaRecord} record
 * @param {AbortSignal} signal
 */
async function loadDraft(topic, record, signal) {
  /** @type {{value?: KafkaRecord}} */
  const { value: stored } = await run(recordCommand(topic, record, ["--base64"]), { signal });
  if (!stored) throw new Error("The record has been deleted.");
  if (stored.headers.some(({ name }) => typeof name !== "string")) {
    throw new Error("The name of a header is not UTF-8, and such a header cannot be written.");
  }
  return draftOf(stored, record);
}

/** @param {{value: string, onChange: (value: string) => void}} props */
function TopicField(props) {
  /** @type {import("../../lib/api.js").Query<{topics: {name: string}[]}>} */
  const listed = useCommand(["topic", "list"]);
  const names = listed.data?.topics.map(({ name }) => name);
  return html`<${TextField} label="To topic" required suggestions=${names} ...${props} />`;
}

/** @param {{topic: string, record: KafkaRecord, onDone: () => void}} props */
export function SendAgain({ topic, record, onDone }) {
  const [isWanted, setWanted] = useState(false);
  const original = useQuery(isWanted ? "original" : null, ({ signal }) =>
    loadDraft(topic, record, signal),
  );
  const [edited, setEdited] = useState(/** @type {Draft | null} */ (null));
  const compression = sizeOf(record) > COMPRESSED_FROM_BYTES ? "gzip" : "none";
  const form = useForm({ topic, partition: "", compression, keepsTime: false, isEdited: false });
  const { values } = form;
  const draft = (values.isEdited && edited) || original.data;
  const timestamp = values.keepsTime ? record.timestamp : undefined;
  // A key stays in its partition, whichever partitioner has chosen that.
  const staysPut = values.topic === topic && draft && haveSameKey(draft, original.data ?? draft);
  const usual = staysPut ? String(record.partition) : "";
  const target = { ...values, partition: values.partition || usual, timestamp };
  const command = useMemo(
    () => (draft ? produceCommand(draft, target) : { args: null }),
    [draft, values],
  );
  const open = () => {
    setWanted(true);
    setEdited(null);
    form.reset();
  };
  // Another topic may have fewer partitions.
  const setTopic = (/** @type {string} */ name) => form.set({ topic: name, partition: "" });
  return html`<${Action}
    label="Send again"
    submit="Send"
    icon="send"
    small
    wide
    done="The record was written to ${values.topic}"
    onOpen=${open}
    onDone=${onDone}
    ...${command}
  >
    <div class="fields">
      <${TopicField} value=${values.topic} onChange=${setTopic} />
      <${TargetFields} form=${form} usual=${usual} />
    </div>
    <${CheckboxField} label="Keep the timestamp" ...${form.field("keepsTime")} />
    <${CheckboxField}
      label="Edit the record"
      hint="Whatever you do not change is sent byte for byte."
      ...${form.field("isEdited")}
    />
    <${Loaded} query=${original} what="the record">
      ${() =>
        values.isEdited &&
        html`<${Editor} topic=${values.topic} draft=${draft} onChange=${setEdited} />`}
    <//>
  <//>`;
}
