// Deletes a subject or one version, softly or for good.

import { html } from "../../lib/html.js";
import { navigate, paths, setParams } from "../../lib/router.js";
import { Action, CheckboxField, Notice, useForm } from "../../ui/index.js";
import { endsLikeVersion, versionName } from "./model.js";

/**
 * @param {{target: string, isDeleted: boolean, what: string} & Record<string, unknown>} props
 *   The others are the action's.
 */
function Delete({ target, isDeleted, what, ...action }) {
  const form = useForm({ isPermanent: isDeleted });
  const flags = form.values.isPermanent ? ["--permanent", "--yes"] : [];
  return html`<${Action}
    submit="Delete"
    icon="trash"
    args=${["schema", "delete", ...flags, "--", target]}
    done="Deleted ${what}"
    onOpen=${form.reset}
    ...${action}
  >
    <${CheckboxField}
      label="Delete permanently"
      disabled=${isDeleted}
      ...${form.field("isPermanent")}
    />
    ${
      form.values.isPermanent
        ? html`<${Notice} tone="warn">
            Records that were written with ${what} can no longer be decoded. This cannot be undone.
          <//>`
        : html`<p>Clients no longer find ${what}, but existing records can still be decoded.</p>`
    }
  <//>`;
}

/** @param {{subject: string, isDeleted: boolean}} props */
export function DeleteSubject({ subject, isDeleted }) {
  // The command would delete a version of another subject.
  const why = endsLikeVersion(subject) && "The name ends like a version: delete each version";
  return html`<${Delete}
    label="Delete subject"
    kind="danger"
    what="the subject"
    target=${subject}
    confirm=${subject}
    isDeleted=${isDeleted}
    disabled=${why}
    onDone=${() => navigate(paths.schemas())}
  />`;
}

/** @param {{subject: string, version: number, isDeleted: boolean}} props */
export function DeleteVersion({ subject, version, isDeleted }) {
  return html`<${Delete}
    label="Delete version ${version}"
    iconOnly
    small
    what="version ${version}"
    target=${versionName({ subject, version })}
    confirm=${subject}
    isDeleted=${isDeleted}
    onDone=${() => setParams({ version: null })}
  />`;
}
