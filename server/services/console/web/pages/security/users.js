// The users with SCRAM passwords. A password goes to standard input.

import { useCommand } from "../../lib/api.js";
import { flag } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { useSession } from "../../lib/session.js";
import {
  Action,
  Badge,
  Empty,
  Loaded,
  Name,
  Notice,
  SelectField,
  Table,
  TextField,
  useForm,
} from "../../ui/index.js";

/** @typedef {{name: string, credentials: {mechanism: string, iterations: number}[]}} User */
/** @typedef {{password: string, repeated: string}} Passwords */

const MECHANISMS = [{ value: "", label: "Both" }, "SCRAM-SHA-256", "SCRAM-SHA-512"];
const DEFAULT_ITERATIONS = 4096;

/** @type {import("../../ui/table.js").Column<User>[]} */
const COLUMNS = [
  { key: "name", label: "User", render: ({ name }) => html`<${Name} text=${name} />` },
  {
    key: "mechanisms",
    label: "Mechanisms",
    value: (user) => user.credentials.map(({ mechanism }) => mechanism),
    render: ({ credentials }) => html`<span class="row">
      ${credentials.map(({ mechanism }) => html`<${Badge}>${mechanism}<//>`)}
    </span>`,
  },
  { key: "iterations", label: "Iterations", numeric: true, value: iterationsOf },
  {
    key: "rights",
    label: "Rights",
    sortable: false,
    render: ({ name }) => html`<span class="row">
      <a href=${paths.security("acls", { principal: `User:${name}` })}>ACLs</a>
      <a href=${paths.security("explain", { principal: `User:${name}` })}>Explain</a>
    </span>`,
  },
  {
    key: "actions",
    label: "Actions",
    hideLabel: true,
    render: (user) => html`<${ChangePassword} user=${user} /><${RemoveUser} name=${user.name} />`,
  },
];

/** @param {User} user */
function iterationsOf(user) {
  return Math.max(...user.credentials.map(({ iterations }) => iterations));
}

export function Users() {
  /** @type {import("../../lib/api.js").Query<{users: User[]}>} */
  const query = useCommand(["user", "list"], { refreshMs: 30_000 });
  const users = query.data?.users ?? [];
  return html`
    <div class="spread">
      <p class="muted">
        Users with SCRAM passwords. Those of PLAIN, OAuth, Kerberos and certificates are not listed.
      </p>
      ${query.data && html`<${AddUser} users=${users} />`}
    </div>
    <${Loaded}
      query=${query}
      what="the users"
      isEmpty=${() => users.length === 0}
      empty=${html`<${Empty} icon="user" title="No users with SCRAM passwords">
        A user can log in on each listener that has SCRAM in sasl.enabled.mechanisms.
      <//>`}
    >
      ${() => html`<${Table}
        label="Users"
        search="Search users"
        sort="name"
        rows=${users}
        columns=${COLUMNS}
        rowKey=${(/** @type {User} */ user) => user.name}
      />`}
    <//>
  `;
}

/** @param {Passwords} values */
const isRepeated = ({ password, repeated }) => password !== "" && password === repeated;

/** @param {{form: ReturnType<typeof useForm<Passwords>>}} props */
function PasswordFields({ form }) {
  const { password, repeated } = form.values;
  const secret = { type: "password", autocomplete: "new-password" };
  const error = !password.startsWith(repeated) && "The passwords differ.";
  const hint = password !== password.trim() && "The spaces at its ends count.";
  return html`<div class="fields">
    <${TextField} label="Password" hint=${hint} ...${secret} ...${form.field("password")} />
    <${TextField} label="Repeat it" error=${error} ...${secret} ...${form.field("repeated")} />
  </div>`;
}

/** @param {{users: User[]}} props */
function AddUser({ users }) {
  const form = useForm({ name: "", password: "", repeated: "", mechanism: "" });
  const name = form.values.name.trim();
  const exists = users.some((user) => user.name === name);
  const isComplete = name !== "" && !exists && isRepeated(form.values);
  const flags = ["--new", "--password-file=-", ...flag("mechanism", form.values.mechanism)];
  return html`<${Action}
    label="Add user"
    icon="plus"
    kind="primary"
    args=${isComplete ? ["user", "add", ...flags, "--", name] : null}
    input=${form.values.password}
    inputFile="password.txt"
    done="Added user ${name}"
    onOpen=${form.reset}
  >
    <${TextField}
      label="Name"
      hint="Without User:. ACLs give the user rights."
      error=${exists && "This user exists. Change the password instead."}
      ...${form.field("name")}
    />
    <${PasswordFields} form=${form} />
    <${SelectField} label="Mechanism" options=${MECHANISMS} ...${form.field("mechanism")} />
  <//>`;
}

/**
 * Keeps the user's mechanisms and iterations.
 * @param {{user: User}} props
 */
function ChangePassword({ user }) {
  const form = useForm({ password: "", repeated: "" });
  const { name, credentials } = user;
  const flags = [
    "--existing",
    "--password-file=-",
    ...flag("mechanism", credentials.length === 1 && credentials[0].mechanism),
    ...flag("iterations", iterationsOf(user) > DEFAULT_ITERATIONS && iterationsOf(user)),
  ];
  return html`<${Action}
    label="Change password"
    icon="key"
    small
    iconOnly
    disabled=${name !== name.trim() && "The name has spaces at its ends: add the user again"}
    args=${isRepeated(form.values) ? ["user", "add", ...flags, "--", name] : null}
    input=${form.values.password}
    inputFile="password.txt"
    done="Changed the password of ${name}"
    onOpen=${form.reset}
  >
    <p>Clients of <strong><${Name} text=${name} /></strong> need it at their next login.</p>
    <${PasswordFields} form=${form} />
  <//>`;
}

/** @param {{name: string}} props */
function RemoveUser({ name }) {
  const isOwn = useSession().principal === `User:${name}`;
  return html`<${Action}
    label="Remove user"
    icon="trash"
    small
    iconOnly
    args=${["user", "remove", "--", name]}
    confirm=${name}
    done="Removed user ${name}"
  >
    <p>
      The user can no longer log in, and the user's sessions in the console end. The connections of
      clients close at their next request. ACLs and quotas stay.
    </p>
    ${isOwn && html`<${Notice} tone="warn" title="You are logged in as this user" />`}
  <//>`;
}
