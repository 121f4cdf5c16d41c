// The Schemas area: the registry's subjects, or one subject.

import { html, loadStyle } from "../../lib/html.js";
import { useRoute } from "../../lib/router.js";
import { Subject } from "./subject.js";
import { Subjects } from "./subjects.js";

await loadStyle(new URL("./style.css", import.meta.url));

export default function Schemas() {
  const subject = useRoute().params.get("subject");
  return subject ? html`<${Subject} key=${subject} subject=${subject} />` : html`<${Subjects} />`;
}
