// A real OpenID provider, the package oidc-provider, on loopback. Any password is right.

import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { text } from "node:stream/consumers";
import { pathToFileURL } from "node:url";

const load = createRequire(new URL("../../.cache/oidc-js/", import.meta.url));

/** Another site than the consoles on 127.0.0.1, so that the browser applies SameSite. */
const HOST = "127.0.0.2";
/** It needs the encoding of RFC 6749 in a header. */
export const SECRET = "pepper: +%&/=";

const page = (body) => `<!doctype html><html lang="en"><title>Provider</title>
  <link rel="icon" href="data:,"><h1>The provider</h1>${body}</html>`;
const LOGIN = `<form method="post"><label>Account <input name="account"></label>
  <button>Sign in</button><button name="cancel" value="yes">Cancel</button></form>`;
const LOGOUT = `<button form="op.logoutForm" name="logout" value="yes">Sign out</button>`;

function newKey() {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  return { ...privateKey.export({ format: "jwk" }), kid: randomUUID() };
}

/** `console` has a secret and `public` has none. Each of `applications` gets tokens for itself. */
function clients({ consoles, applications }) {
  const browser = {
    redirect_uris: consoles.map((url) => `${url}/login/callback`),
    post_logout_redirect_uris: consoles.map((url) => `${url}/`),
    grant_types: ["authorization_code", "refresh_token"],
  };
  const application = { grant_types: ["client_credentials"], response_types: [] };
  return [
    { ...browser, client_id: "console", client_secret: SECRET },
    { ...browser, client_id: "public", token_endpoint_auth_method: "none" },
    ...applications.map((name) => ({ ...application, client_id: name, client_secret: "pepper" })),
  ];
}

function configuration(state) {
  // As Keycloak has a user's roles.
  const roles = (name) => ({ realm_access: { roles: state.groups[name] ?? [] } });
  const claims = (name) => ({ sub: `id-${name}`, preferred_username: name, ...roles(name) });
  const forKafka = { scope: "", audience: "kafka", accessTokenFormat: "jwt" };
  const lifetime = () => state.tokenSeconds;
  return {
    clients: clients(state),
    clientDefaults: { id_token_signed_response_alg: "ES256" },
    jwks: { keys: state.keys },
    cookies: { keys: [randomUUID()] },
    claims: { openid: ["sub"], profile: ["preferred_username", "realm_access"], email: ["email"] },
    conformIdTokenClaims: false,
    scopes: ["openid", "offline_access"],
    findAccount: (_, name) => state.groups[name] && { accountId: name, claims: () => claims(name) },
    extraTokenClaims: (_, { clientId }) => ({ preferred_username: clientId, ...roles(clientId) }),
    issueRefreshToken: () => state.renews,
    rotateRefreshToken: true,
    pkce: { required: () => true },
    renderError: (context, { error }) => void (context.body = page(error)),
    ttl: {
      ...{ Grant: 3600, Interaction: 3600, RefreshToken: 3600, Session: 3600 },
      ...{ AccessToken: lifetime, ClientCredentials: lifetime, IdToken: lifetime },
    },
    features: {
      devInteractions: { enabled: false },
      clientCredentials: { enabled: true },
      resourceIndicators: {
        defaultResource: (context) => (context.oidc.route === "token" ? "urn:kafka" : undefined),
        getResourceServerInfo: () => ({ ...forKafka, jwt: { sign: { alg: "ES256" } } }),
      },
      rpInitiatedLogout: {
        logoutSource: (context, form) => void (context.body = page(form + LOGOUT)),
      },
    },
  };
}

async function interact(provider, request, response) {
  const { params, session } = await provider.interactionDetails(request, response);
  if (request.method === "GET" && !session) {
    return response.setHeader("Content-Type", "text/html").end(page(LOGIN));
  }
  const form = new URLSearchParams(await text(request));
  const finish = (result) => provider.interactionFinished(request, response, result);
  if (form.has("cancel")) return finish({ error: "access_denied", error_description: "Cancelled" });
  const accountId = session?.accountId ?? form.get("account");
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  return finish({ login: { accountId }, consent: { grantId: await grant.save() } });
}

/**
 * Listens at `url`, and serves after `open`. A test may change `groups`, which has each account,
 * `tokenSeconds`, `renews`, and `fault`: "reset" or "hang". `exchanges` lists the grants.
 */
export async function listen() {
  const state = { groups: {}, tokenSeconds: 600, renews: true, fault: "reset", exchanges: [] };
  let serve;
  const server = createServer((request, response) => {
    if (state.fault === "reset") request.socket.destroy();
    else if (state.fault !== "hang") serve(request, response);
  });
  await once(server.listen(0, HOST), "listening");
  state.url = `http://${HOST}:${server.address().port}`;
  state.close = () => server.close().closeAllConnections();
  /** Each call adds a key, with which the provider then signs under the name `issuer`. */
  state.open = async ({ consoles = [state.url], applications = [], issuer = state.url }) => {
    // Its notices would go to standard output, which carries the messages of the tests.
    console.info = console.error;
    const { default: Provider } = await import(pathToFileURL(load.resolve("oidc-provider")));
    Object.assign(state, { consoles, applications, keys: [newKey(), ...(state.keys ?? [])] });
    const provider = new Provider(issuer, configuration(state));
    provider.on("grant.success", ({ oidc }) => state.exchanges.push(oidc.params.grant_type));
    provider.on("server_error", (_, error) => console.error(error));
    const standard = provider.callback();
    serve = (request, response) =>
      request.url.startsWith("/interaction/")
        ? interact(provider, request, response).catch((error) => response.end(String(error)))
        : standard(request, response);
    state.fault = null;
  };
  return state;
}
