// The Mirrors area: the list, or the mirror that the URL names.

import { html, loadStyle } from "../../lib/html.js";
import { useRoute } from "../../lib/router.js";
import { MirrorList } from "./list.js";
import { MirrorPage } from "./mirror.js";

await loadStyle(new URL("../nodes/style.css", import.meta.url));

export default function Mirrors() {
  const name = useRoute().params.get("name");
  return name ? html`<${MirrorPage} key=${name} name=${name} />` : html`<${MirrorList} />`;
}
