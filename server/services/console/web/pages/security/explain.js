// The answer of `corelog acl explain`. The question is in the URL.

import { useCommand } from "../../lib/api.js";
import { flag } from "../../lib/format.js";
import { html, useLayoutEffect } from "../../lib/html.js";
import { paths, setParams, useRoute } from "../../lib/router.js";
import {
  Badge,
  Button,
  Card,
  CommandLine,
  Empty,
  Loaded,
  Name,
  Notice,
  SelectField,
  TextField,
  useForm,
} from "../../ui/index.js";
import { AddAcls } from "./acl-changes.js";
import { AclTable, KINDS, operationWord, ResourceFields, typeOf } from "./model.js";

/**
 * @typedef {{principal: string, operation: string, type: string, resource: string,
 *   host: string, groups: string}} Question
 * @typedef {{principal: string, operation: string, resource_type: string, resource_name: string,
 *   host: string | null, allowed: boolean, rule: string, acl: import("./model.js").Acl | null,
 *   unknown: string[], other_hosts: string[], other_groups: string[]}} Explanation
 */

/** @type {Record<string, (allowed: boolean) => string>} */
const RULES = {
  no_authorizer: () => "The cluster has no authorizer, so everything is allowed.",
  super_user: () => "The principal is in super.users, itself or by a group, so no ACL applies.",
  acl: (allowed) => `This ACL ${allowed ? "allows it" : "denies it, whatever others allow"}:`,
  no_acl_on_resource: (allowed) =>
    `The resource has no ACL, and allow.everyone.if.no.acl.found is ${allowed}.`,
  no_matching_acl: () => "The resource has ACLs, and none of them allows it.",
};

/**
 * With an operation that the type of resource has.
 * @param {Question} question
 */
function corrected(question) {
  const { operations } = KINDS[question.type];
  const asked = question.operation.toUpperCase().replaceAll("-", "_");
  return { ...question, operation: operations.includes(asked) ? asked : operations[0] };
}

/** @param {Question} question */
function words({ principal, operation, type, resource, host, groups }) {
  if (!principal || (!resource && type !== "CLUSTER")) return null;
  const object = type === "CLUSTER" ? "cluster" : `${operationWord(type)}:${resource}`;
  const question = [principal, operationWord(operation), object];
  const memberOf = groups.split(";").flatMap((group) => flag("member-of", group.trim()));
  return ["acl", "explain", ...flag("host", host), ...memberOf, "--", ...question];
}

export function Explain() {
  const { params } = useRoute();
  const [principal, operation, resource, host] = ["principal", "operation", "resource", "host"].map(
    (name) => params.get(name) ?? "",
  );
  const type = typeOf(params.get("type")) || "TOPIC";
  const groups = params.get("groups") ?? "";
  const question = corrected({ principal, operation, type, resource, host, groups });
  const args = words(question);
  /** @type {import("../../lib/api.js").Query<Explanation>} */
  const query = useCommand(args);
  return html`
    <${Card} title="May a principal do this?">
      <${QuestionForm} question=${question} onAsk=${args && query.refresh} />
    <//>
    ${args
      ? html`<${Loaded} query=${query} what="the decision">
          ${(/** @type {Explanation} */ it) => html`<${Answer} answer=${it} args=${args} />`}
        <//>`
      : html`<${Empty} icon="key" title="Find out why a request was denied">
          Name the principal and the resource to see the rule that decides.
        <//>`}
  `;
}

/** @param {{question: Question, onAsk: (() => void) | null}} props */
function QuestionForm({ question, onAsk }) {
  const form = useForm(question);
  const key = JSON.stringify(question);
  // The Back button changes the question.
  useLayoutEffect(form.reset, [key]);
  const values = corrected(form.values);
  /** @param {Event} event */
  const onSubmit = (event) => {
    event.preventDefault();
    if (JSON.stringify(values) === key) onAsk?.();
    else setParams(values, { push: true });
  };
  return html`<form class="stack" onSubmit=${onSubmit}>
    <div class="fields">
      <${TextField} label="Principal" placeholder="alice" ...${form.field("principal")} />
      <${SelectField}
        label="Operation"
        options=${KINDS[values.type].operations}
        ...${form.field("operation")}
        value=${values.operation}
      />
      <${ResourceFields} type=${form.field("type")} name=${form.field("resource")} />
      <${TextField} label="Host" placeholder="Any IP address" ...${form.field("host")} />
      <${TextField} label="Member of" placeholder="dev; ops" ...${form.field("groups")} />
    </div>
    <div><${Button} type="submit" kind="primary" disabled=${!words(values)}>Explain<//></div>
  </form>`;
}

/** @param {{answer: Explanation, args: string[]}} props */
function Answer({ answer, args }) {
  const { principal, operation, allowed, acl, host, unknown, other_hosts: others } = answer;
  const { resource_type: type, resource_name: name, other_groups: groups } = answer;
  const verdict = html`<span class="row">
    <${Badge} tone=${allowed ? "ok" : "bad"}>${allowed ? "Allowed" : "Denied"}<//>
    <span>
      <${Name} text=${principal} /> may ${!allowed && "not "}${operation}${" "}
      ${KINDS[type].label.toLowerCase()} <${Name} text=${name} />${host && ` from ${host}`}
    </span>
  </span>`;
  const grant = { principal, type, name, role: "custom", operations: [operation] };
  const actions = html`
    ${answer.rule !== "no_authorizer" &&
    html`<${Button} href=${paths.security("acls", { type, resource: name })}>Resource's ACLs<//>`}
    ${!allowed && !acl && html`<${AddAcls} label="Allow it" ...${grant} />`}
  `;
  return html`<${Card} title=${verdict} actions=${actions}>
    <div class="stack">
      <p>${RULES[answer.rule]?.(allowed)}</p>
      ${acl && html`<${AclTable} label="Deciding ACL" acls=${[acl]} />`}
      ${others.length > 0 &&
      html`<${Notice}>It is ${allowed ? "denied" : "allowed"} from ${others.join(", ")}.<//>`}
      ${groups.length > 0 &&
      html`<${Notice}>
        It is ${allowed ? "denied" : "allowed"} for a member of ${groups.join(" or ")}.
      <//>`}
      ${unknown.length > 0 &&
      html`<${Notice} tone="warn" title="Uncertain: ${unknown.join(" or ")} may allow it">
        Corelog shows these settings to users with DESCRIBE_CONFIGS on the cluster. Apache Kafka
        hides them.
      <//>`}
      <${CommandLine} args=${args} />
    </div>
  <//>`;
}
