// A node whose console logs in through a real OpenID provider.

import { listen, SECRET } from "../../clients/security/provider/provider.js";
import { single } from "./nodes.js";
import { after } from "./tests.js";

export { SECRET };

/** The provider has the accounts of `groups`. Both run until the end of the test. */
export async function withProvider(groups, settings = {}) {
  const provider = Object.assign(await listen(), { groups });
  after(provider.close);
  const on = await single({
    "console.oidc.issuer": provider.url,
    "console.oidc.client.id": "console",
    "console.oidc.client.secret": SECRET,
    "sasl.oauthbearer.sub.claim.name": "preferred_username",
    "sasl.oauthbearer.groups.claim.name": "realm_access.roles",
    ...settings,
  });
  await provider.open({ consoles: [on.url] });
  return { on, provider };
}
