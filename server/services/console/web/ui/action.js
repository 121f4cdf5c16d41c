// A button that opens a dialog, which shows a `corelog` command and runs it.

import { useCommand } from "../lib/api.js";
import { visible } from "../lib/format.js";
import { html, useEffect, useRef, useState } from "../lib/html.js";
import { useSession } from "../lib/session.js";
import { Button, CopyButton } from "./button.js";
import { useChange } from "./change.js";
import { CommandLine, Json } from "./code.js";
import { Dialog } from "./dialog.js";
import { TextField } from "./fields.js";
import { Boundary, Loaded, Notice, Spinner } from "./loaded.js";
import { Message, withLabels, Wording } from "./message.js";
import { toast } from "./toast.js";

/** @typedef {import("../lib/html.js").View} View */
/** @typedef {import("../lib/api.js").Outcome} Outcome */
/**
 * @typedef {object} Props
 * @property {string} label
 * @property {string} [title]
 * @property {string} [submit]
 * @property {string} [icon]
 * @property {"primary" | "danger" | "ghost"} [kind]
 * @property {boolean} [small]
 * @property {boolean} [iconOnly]
 * @property {boolean} [wide]
 * @property {string | boolean} [disabled] Why the action is not possible now.
 * @property {string | false} [outdated] Why the open dialog no longer fits what the page shows.
 * @property {string[] | null} args Null while the form is incomplete.
 * @property {string} [input] Standard input.
 * @property {string} [inputFile] Shown in place of a secret input.
 * @property {boolean} [copiesInput] Offers the content of `inputFile`. Not for a password.
 * @property {string[]} [shownArgs] The words at a terminal, if they differ.
 * @property {Record<string, string>} [labels] For messages: the field of a flag, if it is named
 *   otherwise.
 * @property {string} [confirm] The name that the user must type.
 * @property {string[] | null} [preview] A command that reads, run before the change.
 * @property {boolean} [isPreviewCostly] The preview runs only when the form changes.
 * @property {(value: any) => View} [renderPreview]
 * @property {(value: any) => View} [renderWarning] The part of the preview that stays in sight.
 * @property {(value: any, outcome: Outcome) => View} [renderResult] Keeps the dialog open.
 * @property {string | ((outcome: Outcome) => string)} [done] The message after a success.
 * @property {() => void} [onOpen]
 * @property {(outcome: Outcome) => void} [onDone]
 * @property {boolean} [reads] The command changes nothing, so read-only mode offers it.
 * @property {View} [children]
 */

const TYPING_PAUSE_MS = 300;
const PREVIEW_REFRESH_MS = 5000;

/** @param {Props} props */
export function Action(props) {
  const { label, icon, kind, small, iconOnly, disabled, reads, onOpen } = props;
  const [isOpen, setOpen] = useState(false);
  if (useSession().read_only && !reads) return null;
  const open = () => {
    onOpen?.();
    setOpen(true);
  };
  return html`
    <${Button}
      kind=${kind ?? (iconOnly ? "ghost" : undefined)}
      icon=${icon}
      small=${small}
      label=${iconOnly ? label : undefined}
      title=${typeof disabled === "string" && disabled ? disabled : iconOnly ? label : undefined}
      disabled=${Boolean(disabled)}
      aria-haspopup="dialog"
      onClick=${open}
      children=${iconOnly ? undefined : label}
    />
    ${isOpen && html`<${ActionDialog} ...${props} onClose=${() => setOpen(false)} />`}
  `;
}

/**
 * Runs the preview once the user pauses. Until then the query is loading.
 * @param {string[] | null} args
 * @param {string | undefined} input
 * @param {boolean} follows Whether the preview follows the cluster.
 */
function usePreview(args, input, follows) {
  const key = JSON.stringify([args, input]);
  const [settled, setSettled] = useState(key);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(key), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [key]);
  const refreshMs = follows ? PREVIEW_REFRESH_MS : undefined;
  const query = useCommand(settled === key ? args : null, { input, refreshMs });
  return settled === key ? query : { ...query, isLoading: args !== null };
}

/** @type {(one: Props, other: Props) => boolean} */
const isSameCommand = (one, other) =>
  one.input === other.input && JSON.stringify(one.args) === JSON.stringify(other.args);

/** @param {Props & {onClose: () => void}} props */
function ActionDialog(props) {
  const { label, title = label, submit = label, args, input, confirm, preview, onClose } = props;
  const change = useChange(props.reads);
  const { isRunning, isDetached, outcome, problem } = change;
  const isIdle = !isRunning && !isDetached && !outcome;
  const [typed, setTyped] = useState("");
  // The page's data, and so the arguments, may change under a command that has started.
  const [started, setStarted] = useState(props);
  const follows = isIdle && !props.isPreviewCostly;
  const previewed = usePreview(outcome ? null : (preview ?? null), input, follows);
  const hasConfirm = typeof confirm === "string";
  const isConfirmed = !hasConfirm || typed === confirm || typed === visible(confirm);
  const isPreviewed = !preview || (previewed.data !== undefined && !previewed.error);
  const obstacle = isIdle && (props.disabled || props.outdated);
  const isReady = Boolean(args) && isConfirmed && isPreviewed && isIdle && !obstacle;

  const onSubmit = () => {
    if (!args || !isReady) return;
    const [view, { done }] = [location.href, props];
    setStarted(props);
    change.start(args, input, (ended, isOpen) => {
      const staysOpen = isOpen && (props.renderResult || ended.exit !== 0 || ended.notes.length);
      if (isOpen && !staysOpen) onClose();
      if (ended.exit === 0 && !(staysOpen && props.renderResult))
        toast((typeof done === "function" ? done(ended) : done) ?? `${title}: done`);
      else if (!isOpen) toast(ended.error ?? `${title}: not complete`, "warn");
      if (location.href === view) props.onDone?.(ended);
    });
  };
  const isDanger = hasConfirm || props.kind === "danger";
  const footer = html`<${Buttons} ...${{ change, submit, isDanger, isReady, onClose }} />`;
  const form = useRef(/** @type {HTMLElement | null} */ (null));
  const reword = (/** @type {string} */ text) => withLabels(text, form.current, props.labels);
  const shown = preview && html`<${Preview} query=${previewed} view=${props.renderPreview} />`;
  // What keeps the user from submitting stays in sight, however long the form is.
  const isObjection = Boolean(previewed.error || previewed.exit);
  // A refusal is about the command as it was submitted, and not about its correction.
  const isCorrected = problem?.tone === "bad" && !isSameCommand(started, props);
  const inSight = isObjection ? shown : previewed.data && props.renderWarning?.(previewed.data);
  const notices = { preview: inSight, problem: !isCorrected && problem, obstacle };
  const confirmation = { name: confirm, value: typed, onChange: setTyped, disabled: !isIdle };
  const pinned = html`
    <${Notices} ...${notices} />
    ${hasConfirm && !outcome && html`<${Confirmation} ...${confirmation} />`}
    <${Command} ...${isIdle ? props : started} />
  `;
  return html`<${Wording.Provider} value=${reword}>
    <${Dialog} ...${{ title, onClose, onSubmit, pinned, footer }} wide=${props.wide}>
      <${Boundary} what="this dialog">
        ${outcome
          ? html`<${Result} outcome=${outcome} view=${started.renderResult} />`
          : html`<fieldset class="stack" ref=${form} disabled=${!isIdle}>
              ${props.children}${!isObjection && shown}
            </fieldset>`}
      <//>
    <//>
  <//>`;
}

/**
 * @param {{change: ReturnType<typeof useChange>, submit: string, isDanger: boolean,
 *   isReady: boolean, onClose: () => void}} props
 */
function Buttons({ change, submit, isDanger, isReady, onClose }) {
  const kind = isDanger ? "danger" : "primary";
  const { isRunning, isDetached, outcome } = change;
  const close = outcome ? "Done" : isRunning ? "Continue in background" : "Cancel";
  return html`
    ${isRunning && html`<${Spinner} label=${change.progress ?? "Running"} />`}
    ${change.job && html`<${Button} onClick=${change.cancel}>Stop<//>`}
    <${Button} key="close" onClick=${onClose}>${isDetached ? "Close" : close}<//>
    ${!outcome &&
    html`<${Button} type="submit" kind=${kind} class="solid" disabled=${!isReady}>${submit}<//>`}
  `;
}

/**
 * @param {{preview: View, problem?: import("./change.js").Problem | false,
 *   obstacle?: string | boolean}} props
 */
function Notices({ preview, problem, obstacle }) {
  const reason = typeof obstacle === "string" && obstacle;
  if (!preview && !problem && !reason) return null;
  return html`<div class="dialog-notices" role="group" aria-label="Problems" tabindex="0">
    ${problem && html`<${Failure} key=${problem} ...${problem} />`}
    ${reason && html`<${Notice} tone="warn">${reason}<//>`}
    <${Boundary} what="the preview">${preview}<//>
  </div>`;
}

/** @param {{query: import("../lib/api.js").Query<any>, view: Props["renderPreview"]}} props */
function Preview({ query, view = (value) => html`<${Json} value=${value} />` }) {
  return html`<div class="preview">
    <h3>Preview</h3>
    <${Loaded} query=${query} what="the preview">${view}<//>
  </div>`;
}

/**
 * @param {{name: string, value: string, onChange: (value: string) => void,
 *   disabled: boolean}} props
 */
function Confirmation({ name, value, onChange, disabled }) {
  const hint = html`Type <strong class="mono name">${visible(name)}</strong>`;
  const field = { name: "confirmation", value, onChange, hint, disabled };
  return html`<${TextField} label="Type the name to confirm" mono ...${field} />`;
}

/** @param {Props} props */
function Command({ args, shownArgs, input, inputFile, copiesInput }) {
  const hasLogin = useSession().has_login;
  return html`<div class="action-command">
    <h3>Command</h3>
    ${args
      ? html`<${CommandLine} args=${shownArgs ?? args} input=${input} inputFile=${inputFile} />`
      : html`<p class="command-pending">Complete the form to see the command.</p>`}
    ${args &&
    inputFile &&
    copiesInput &&
    html`<div class="row">
      <span class="hint">Copy the input, and save it as ${inputFile}.</span>
      <${CopyButton} text=${input} label="Copy input" />
    </div>`}
    ${args?.[0] === "connect" &&
    html`<p class="hint">At a terminal, replace --cluster with --workers=URL.</p>`}
    ${args &&
    hasLogin &&
    args[0] !== "connect" &&
    html`<p class="hint">At a terminal, set CORELOG_COMMAND_CONFIG to a file with your login.</p>`}
  </div>`;
}

/** @param {{outcome: Outcome, view: Props["renderResult"]}} props */
function Result({ outcome, view }) {
  const { value, exit, error, notes } = outcome;
  const text = [...notes.map((note) => note.text), error].filter(Boolean).join("\n");
  const title = view ? undefined : exit === 0 ? "Done" : "Not complete";
  return html`<div class="stack" tabindex="-1" ref=${reveal}>
    ${(text || title) &&
    html`<${Notice} tone=${exit !== 0 ? "warn" : view ? "info" : "ok"} title=${title}>
      <${Message} text=${text} />
    <//>`}
    ${view ? view(value, outcome) : exit !== 0 && html`<${Json} value=${value} label="Result" />`}
  </div>`;
}

/**
 * The focus was lost with the disabled form, and the end of a long form may be out of sight.
 * @param {HTMLElement | null} element
 */
function reveal(element) {
  element?.focus();
}

/** @param {import("./change.js").Problem} props */
function Failure({ tone, title, text }) {
  return html`<div tabindex="-1" ref=${reveal}>
    <${Notice} tone=${tone} title=${title}><${Message} text=${text} /><//>
  </div>`;
}
