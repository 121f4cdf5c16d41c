// Pauses, resumes, restarts and deletes a connector.

import { flag } from "../../lib/format.js";
import { html, useState } from "../../lib/html.js";
import { navigate, paths } from "../../lib/router.js";
import { Action, Name, SelectField, useForm } from "../../ui/index.js";
import { command } from "./model.js";

/** @typedef {{cluster: string, name: string, small?: boolean, iconOnly?: boolean}} Target */

const SCOPES = [
  { value: "failed", label: "Only what has failed" },
  { value: "all", label: "The connector and all tasks" },
];

/** @param {Target & {state: string}} props */
export function PauseOrResume({ cluster, name, state, ...look }) {
  const isPaused = state === "PAUSED" || state === "STOPPED";
  // The connector's state changes under the open dialog, which must keep its meaning.
  const [resumes, setResumes] = useState(isPaused);
  const verb = resumes ? "Resume" : "Pause";
  const effect = resumes
    ? "continue from their last offsets."
    : "copy no records until the connector is resumed.";
  return html`<${Action}
    label=${isPaused ? "Resume" : "Pause"}
    title="${verb} connector"
    submit=${verb}
    icon=${isPaused ? "play" : "pause"}
    args=${command(verb.toLowerCase(), cluster, name)}
    done="${verb}d ${name}"
    onOpen=${() => setResumes(isPaused)}
    ...${look}
  >
    <p>The tasks of <strong><${Name} text=${name} /></strong> ${effect}</p>
  <//>`;
}

/** @param {Target & {hasFailed: boolean}} props */
export function Restart({ cluster, name, hasFailed, ...look }) {
  const form = useForm({ scope: hasFailed ? "failed" : "all" });
  return html`<${Action}
    label="Restart"
    title="Restart connector"
    icon="refresh"
    args=${command("restart", cluster, name, ...flag("failed", form.values.scope === "failed"))}
    done="Restarted ${name}"
    onOpen=${form.reset}
    ...${look}
  >
    <p>The tasks of <strong><${Name} text=${name} /></strong> continue from their last offsets.</p>
    <${SelectField} label="What to restart" options=${SCOPES} ...${form.field("scope")} />
  <//>`;
}

/** @param {Target & {task: number}} props */
export function RestartTask({ cluster, name, task }) {
  return html`<${Action}
    label="Restart task ${task}"
    submit="Restart"
    icon="refresh"
    small
    iconOnly
    args=${command("restart", cluster, name, `--task=${task}`)}
    done="Restarted task ${task} of ${name}"
  >
    <p>The task continues from its last offsets. The other tasks keep running.</p>
  <//>`;
}

/** @param {Target} props */
export function Delete({ cluster, name }) {
  return html`<${Action}
    label="Delete"
    title="Delete connector"
    icon="trash"
    kind="danger"
    args=${command("delete", cluster, name, "--yes")}
    confirm=${name}
    done="Deleted ${name}"
    onDone=${() => navigate(paths.connect(cluster))}
  >
    <p>
      The connector stops, and its config with its secrets is lost. Its topics and offsets stay, so
      a new connector with this name continues from the same place.
    </p>
  <//>`;
}
