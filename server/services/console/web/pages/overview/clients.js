// What to type to produce to a topic of this cluster and to read it, for some Kafka clients.

import { quote } from "../../lib/command-line.js";
import { commandLine } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { useParam } from "../../lib/router.js";
import { useSession } from "../../lib/session.js";
import { Code, Segmented } from "../../ui/index.js";

/**
 * For each client a producer, and perhaps a consumer.
 * @type {Map<string, (bootstrap: string, topic: string) => string[]>}
 */
const EXAMPLES = new Map([
  [
    "corelog",
    (_, topic) => [
      `while sleep 0.1; do date; done | ${commandLine(["produce", "--", topic])}`,
      commandLine(["consume", "--follow", "--", topic]),
    ],
  ],
  [
    "kcat",
    (bootstrap, topic) => [
      `date | kcat -P -b ${quote(bootstrap)} -t ${quote(topic)}`,
      `kcat -C -b ${quote(bootstrap)} -t ${quote(topic)}`,
    ],
  ],
  [
    "Kafka tools",
    (bootstrap, topic) => {
      const flags = `--bootstrap-server ${quote(bootstrap)} --topic ${quote(topic)}`;
      return [
        `date | kafka-console-producer.sh ${flags}`,
        `kafka-console-consumer.sh ${flags} --from-beginning`,
      ];
    },
  ],
  [
    "Python",
    (bootstrap, topic) => [
      `from confluent_kafka import Producer
producer = Producer({"bootstrap.servers": ${JSON.stringify(bootstrap)}})
producer.produce(${JSON.stringify(topic)}, b"hello")
producer.flush()`,
    ],
  ],
]);

/** @param {{topic: string}} props */
export function Clients({ topic }) {
  const { bootstrap = "", has_login: hasLogin } = useSession();
  const [asked, choose] = useParam("client", "corelog");
  const client = EXAMPLES.has(asked) ? asked : "corelog";
  const options = [...EXAMPLES.keys()];
  const [producer, consumer] = EXAMPLES.get(client)?.(bootstrap, topic) ?? [];
  return html`
    <div class="spread">
      <p class="muted">
        Any Kafka client works with <code class="break">${bootstrap}</code>.
        ${hasLogin && " Add your login to the client's settings."}
      </p>
      <${Segmented} label="Client" options=${options} value=${client} onChange=${choose} />
    </div>
    <${Code} text=${producer} label="Producer" />
    ${consumer &&
    html`<p class="muted">Read the records in a second terminal:</p>
      <${Code} text=${consumer} label="Consumer" />`}
  `;
}
