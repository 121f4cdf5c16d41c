// The time at which a record of a holding topic is to reach its target.

import { useCommand } from "../../lib/api.js";
import { html } from "../../lib/html.js";
import { SelectField, TextField } from "../../ui/index.js";
import { TARGET, valueOf } from "../topics/configs.js";

const CHOICES = [
  { value: "now", label: "At once" },
  { value: "after", label: "After a delay" },
  { value: "at", label: "At a time" },
];

/**
 * Shows nothing for another topic, or to a user who may not see the configs.
 * @param {{topic: string, form: {values: {deliver: string},
 *   field: (name: "deliver" | "delay" | "time") => object}}} props
 */
export function DeliveryFields({ topic, form }) {
  const target = valueOf(useCommand(["config", "get", "--", "topic", topic]), TARGET);
  if (!target) return null;
  const { deliver } = form.values;
  return html`<div class="fields">
    <${SelectField}
      label="Deliver"
      hint="The record waits here, and then goes to ${target}."
      options=${CHOICES}
      ...${form.field("deliver")}
    />
    ${deliver === "after" &&
    html`<${TextField} label="Delay" hint="Such as 10m or 1h30m." ...${form.field("delay")} />`}
    ${deliver === "at" &&
    html`<${TextField}
      label="Time"
      hint="With its zone, such as 2030-01-31T09:00:00Z or 2030-01-31T10:00:00+01:00."
      ...${form.field("time")}
    />`}
  </div>`;
}
