import { Client } from "../fencekv.js";
import { poll } from "./poll.js";
import { Rights } from "./rights.js";

const SECRET = "fencekv.secret";
const POST_TIMEOUT_MS = 30_000;

/**
 * Knows who the user is and whether the node answers. It fires "user" when the user, their
 * rights or the store change, and "connection" after each check.
 */
export class Session extends EventTarget {
  client = newClient(sessionStorage.getItem(SECRET));
  caller; // the answer to whoami, or null if the user must sign in
  rights;
  expired = false; // the node has stopped accepting the user's secret
  lingers = false; // the user has signed out, but the node has not confirmed it
  status; // the latest of the node
  failure; // why the latest check failed
  answeredAt;
  replacedAt; // when another cluster began to answer
  #storeId;

  /** Checks now, and not only at the next interval. */
  check = poll(() => this.#check(), { everyMs: 2000 });

  get hasSecret() {
    return sessionStorage.getItem(SECRET) !== null;
  }

  async signIn(secret) {
    const client = newClient(secret);
    const caller = await whoami(client).catch(async (error) => {
      const operator = error.status === 503 && callerInOutage(await client.status());
      if (!operator) throw error;
      return operator;
    });
    keepSecret(secret);
    this.client = client;
    this.expired = this.lingers = false;
    this.#setCaller(caller);
    this.check();
  }

  /** Forgets the secret at once. A person's session also ends at the nodes. */
  async signOut() {
    const ending = this.caller?.person && this.post("/v1/access/sign-out", {}).catch(() => ({}));
    this.#forget();
    if (!ending) return;
    const { id, code } = await ending;
    this.lingers = !id && code !== "unauthenticated" && !this.caller;
    if (this.lingers) this.#setCaller(null);
  }

  #forget() {
    sessionStorage.removeItem(SECRET);
    this.client = newClient();
    this.status = undefined;
    this.#setCaller(null);
  }

  /** Sends a request once, to a route that the client lacks. Returns the receipt or the problem. */
  async post(path, { body, requestId, reason }) {
    const headers = Object.entries({
      "Authorization": this.hasSecret && `Bearer ${sessionStorage.getItem(SECRET)}`,
      "Content-Type": "application/json",
      "Request-Id": requestId,
      "Change-Reason": String.fromCharCode(...new TextEncoder().encode(reason)),
    }).filter(([, value]) => value);
    const signal = AbortSignal.timeout(POST_TIMEOUT_MS);
    const options = { method: "POST", headers, redirect: "error", signal };
    return (await fetch(path, { ...options, body: JSON.stringify(body) })).json();
  }

  async #check() {
    // Each refused attempt would end up in the node's log.
    if (this.caller === null && !this.failure) return;
    const { client } = this;
    try {
      // The status comes first, because even a node that is cut off can name the other members.
      const status = await client.status();
      // A node that has just started names none, so the known ones are kept.
      if (!status.members?.length && this.rights?.can("metrics")) {
        status.members = this.status?.members;
      }
      if (client === this.client) this.status = status;
      const caller = await whoami(client);
      if (client !== this.client) return;
      this.failure = undefined;
      this.answeredAt = Date.now();
      // Pages keep revisions and positions in lists, which mean nothing in another store.
      const replaced = this.#storeId && client.storeId && client.storeId !== this.#storeId;
      this.#storeId = client.storeId ?? this.#storeId;
      if (replaced) this.replacedAt = this.answeredAt;
      if (replaced || identity(caller) !== identity(this.caller)) this.#setCaller(caller);
    } catch (error) {
      if (client !== this.client) return;
      if (error.status === 503 && this.caller === undefined) {
        this.#setCaller(callerInOutage(this.status));
      }
      this.failure = error;
      if (error.code === "unauthenticated") {
        this.expired = this.hasSecret;
        this.#forget();
      }
    }
    this.dispatchEvent(new Event("connection"));
  }

  #setCaller(caller) {
    this.caller = caller;
    this.rights = caller && new Rights(caller);
    this.failure = undefined;
    this.dispatchEvent(new Event("user"));
  }
}

export function keepSecret(secret) {
  sessionStorage.setItem(SECRET, secret);
}

// Pages poll, and must show at once that the node does not answer.
function newClient(secret) {
  return new Client(location.origin, { secret, retryReads: false });
}

// A stale read also works during an election.
function whoami(client) {
  return client.whoami({ consistency: "stale" });
}

// Without a leader, a node may be unable to say who the caller is. But a full status proves the
// right "metrics", which is enough for the Cluster page.
function callerInOutage(status) {
  if (!status?.members) return null;
  const grants = [{ prefix: "", rights: ["metrics"] }];
  return { name: "", accessControl: status.accessControl, grants, unconfirmed: true };
}

function identity(caller) {
  return JSON.stringify([caller?.name, caller?.accessControl, caller?.grants, caller?.roles]);
}
