// Sends a person to their provider, and takes its response. See "Sign-on" in DESIGN.md.

const FLOW = "fencekv.sign-on"; // names the sign-in of this tab, and the channel between tabs
const ROUTE = "/v1/access/sign-on";
const TIMEOUT_MS = 30_000;

export async function listProviders() {
  return (await send(ROUTE)).providers;
}

/** Leaves the console. The provider sends the browser back, and takeFlow then has the sign-in. */
export async function signOnHere(issuer) {
  const flow = await begin(issuer);
  sessionStorage.setItem(FLOW, JSON.stringify({ ...flow, hash: location.hash }));
  location.assign(flow.url);
}

/** Signs in with a second tab, so that this one keeps its memory. Resolves to the secret. */
export async function signOnBeside(issuer) {
  sessionStorage.removeItem(FLOW); // the new tab would get a copy
  const tab = open(); // browsers allow that only directly after a click
  if (!tab) throw new Error("Your browser has blocked the new tab. Allow pop-ups for this site.");
  tab.opener = null;
  const flow = await begin(issuer).catch((error) => {
    tab.close();
    throw error;
  });
  const channel = new BroadcastChannel(FLOW);
  tab.location = flow.url;
  const response = await new Promise((resolve) => {
    channel.onmessage = ({ data }) => stateOf(data.response) === flow.state && resolve(data.response);
  });
  channel.postMessage({ taken: flow.state });
  channel.close();
  return finish(flow, response);
}

/** Returns a provider's response, or "". It removes that from the address and the tab's history. */
export function takeResponse() {
  const response = location.search.slice(1);
  if (!["state", "code", "error"].some((name) => new URLSearchParams(response).has(name))) return "";
  history.replaceState(null, "", location.pathname);
  return response;
}

/** Returns the sign-in that this tab has begun, if `response` belongs to it. */
export function takeFlow(response) {
  const flow = JSON.parse(sessionStorage.getItem(FLOW) ?? "null");
  if (flow?.state !== stateOf(response)) return undefined;
  sessionStorage.removeItem(FLOW);
  return flow;
}

/** Offers a response to the other tabs, and resolves if one has waited for it. */
export function passToOtherTab(response) {
  const channel = new BroadcastChannel(FLOW);
  channel.postMessage({ response });
  return new Promise((resolve) => {
    channel.onmessage = ({ data }) => data.taken === stateOf(response) && resolve(undefined);
  });
}

export function stateOf(response) {
  return new URLSearchParams(response).get("state") ?? "";
}

/** Resolves to the secret of a new session. */
export async function finish({ request, verifier }, response) {
  return (await send(`${ROUTE}/finish`, { ...request, verifier, response })).secret;
}

// Only the browser knows the console's address behind a proxy.
async function begin(issuer) {
  const request = { issuer, returnUrl: `${location.origin}/ui/` };
  return { request, ...(await send(`${ROUTE}/begin`, request)) };
}

async function send(path, body) {
  const timeout = new AbortController();
  setTimeout(() => timeout.abort(), TIMEOUT_MS);
  const headers = { "Content-Type": "application/json" };
  const post = body && { method: "POST", headers, body: JSON.stringify(body) };
  let response, result;
  try {
    response = await fetch(path, { ...post, redirect: "error", signal: timeout.signal });
    result = await response.json();
  } catch {
    throw new Error("The node does not respond. Try again.");
  }
  if (response.ok) return result;
  const reason = result.detail || `the response has status ${response.status}`;
  throw new Error(reason[0].toUpperCase() + reason.slice(1).replace(/\.?$/, "."));
}
