// Three steps from an empty cluster to records that flow.

import { useCommand } from "../../lib/api.js";
import { html, useRef, useState } from "../../lib/html.js";
import { paths, setParams, useParam } from "../../lib/router.js";
import { useSession } from "../../lib/session.js";
import { Action, Button, Card, Icon, Name, TextArea, TextField, useForm } from "../../ui/index.js";
import { Clients } from "./clients.js";

/** @typedef {import("../../lib/html.js").View} View */

const FIRST_TOPIC = "hello";
// With more topics than this, some are users' own.
const MOST_INTERNAL_TOPICS = 5;
const SAMPLES = ["Ada", "Grace", "Edsger", "Barbara", "Alan"]
  .map((user, index) => JSON.stringify({ id: index + 1, user, action: "signed up" }))
  .join("\n");

/**
 * Whether the cluster had only internal topics when the page opened. The answer stays, so that the
 * guide outlasts its first step.
 * @param {import("../nodes/status.js").Status | undefined} status
 */
export function useGuideForEmptyCluster(status) {
  const isEmpty = useRef(/** @type {boolean | undefined} */ (undefined));
  const count = status?.topics ?? Infinity;
  const asks = isEmpty.current === undefined && count <= MOST_INTERNAL_TOPICS;
  /** @type {import("../../lib/api.js").Query<{topics: {name: string}[]}>} */
  const { data } = useCommand(asks ? ["topic", "list"] : null);
  isEmpty.current ??= data?.topics.every(({ name }) => name.startsWith("_"));
  return isEmpty.current ?? false;
}

/** @param {{number: number, title: string, isDone?: boolean, children: View}} props */
function Step({ number, title, isDone, children }) {
  const mark = isDone ? html`<${Icon} name="check" /><span class="sr-only">Done</span>` : number;
  return html`<li class="step">
    <h3><span class=${isDone ? "step-mark done" : "step-mark"}>${mark}</span>${title}</h3>
    ${children}
  </li>`;
}

/** @param {{isNext: boolean, onCreated: (name: string) => void}} props */
function CreateTopic({ isNext, onCreated }) {
  const form = useForm({ name: FIRST_TOPIC });
  const name = form.values.name.trim();
  return html`<${Action}
    label="Create a topic"
    submit="Create"
    icon="plus"
    kind=${isNext ? "primary" : undefined}
    args=${name ? ["topic", "create", "--", name] : null}
    done="Created topic ${name}"
    onDone=${() => onCreated(name)}
  >
    <${TextField} label="Name" hint="Letters, digits, . _ and -" mono ...${form.field("name")} />
  <//>`;
}

/** @param {{topic: string, isNext: boolean, onSent: () => void}} props */
function SendRecords({ topic, isNext, onSent }) {
  const form = useForm({ lines: SAMPLES });
  const lines = form.values.lines.trim();
  return html`<${Action}
    label="Send records"
    title="Send records to ${topic}"
    submit="Send"
    icon="send"
    kind=${isNext ? "primary" : undefined}
    disabled=${!topic && "Create a topic first"}
    args=${lines ? ["produce", "--", topic] : null}
    input=${`${lines}\n`}
    done="Sent the records to ${topic}"
    onDone=${onSent}
  >
    <${TextArea} label="Records" hint="One record a line" rows=${6} ...${form.field("lines")} />
  <//>`;
}

/** @param {{onClose: () => void}} props */
export function Guide({ onClose }) {
  const [topic] = useParam("topic");
  const [hasSent, setSent] = useState(false);
  const close = html`<${Button} kind="ghost" small onClick=${onClose}>Close<//>`;
  const onSent = () => setSent(true);
  /** @param {string} name */
  const onCreated = (name) => {
    setSent(false);
    setParams({ guide: "on", topic: name });
  };
  const subtitle = useSession().read_only
    ? "This console is read-only, so use a client for the first two steps."
    : "Records flow within a minute.";
  return html`<${Card} title="Get started" subtitle=${subtitle} actions=${close}>
    <ol class="steps">
      <${Step} number=${1} title="Create a topic" isDone=${Boolean(topic)}>
        <p class="muted">
          ${topic
            ? html`Topic <${Name} text=${topic} href=${paths.topic(topic)} /> is ready.`
            : "A topic is a log that producers write and consumers read."}
        </p>
        <div class="row"><${CreateTopic} isNext=${!topic} onCreated=${onCreated} /></div>
      <//>
      <${Step} number=${2} title="Send records" isDone=${hasSent}>
        <p class="muted">They show in the charts below within ten seconds.</p>
        <div class="row">
          <${SendRecords} topic=${topic} isNext=${Boolean(topic) && !hasSent} onSent=${onSent} />
          ${hasSent &&
          html`<${Button} kind="primary" href=${paths.records(topic)}>See the records<//>`}
        </div>
      <//>
      <${Step} number=${3} title="Connect a client"><${Clients} topic=${topic || FIRST_TOPIC} /><//>
    </ol>
  <//>`;
}
