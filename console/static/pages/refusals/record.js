// Reads the log of decisions, as far as the user may see it.

import { carriesToken } from "../../lib/decisions.js";
import { covers } from "../../lib/rights.js";

const MAX_REMEMBERED = 1000;

/** Returns one page of the decisions about several resources, newest first. */
export async function readDecisions(client, resources, query) {
  const bySeq = new Map(); // a transaction can be about two of them
  let more = false;
  for (const resource of resources) {
    const page = await client.decisions({ ...query, resource });
    for (const decision of page.decisions) bySeq.set(decision.seq, decision);
    more ||= Boolean(page.next);
  }
  const decisions = [...bySeq.values()].sort((a, b) => b.seq - a.seq).slice(0, query.limit);
  return { decisions, next: more || bySeq.size > query.limit ? decisions.at(-1).seq : undefined };
}

/** Finds out who held a token. A refusal does not record that, but the grant does. */
export class Holders {
  #context;
  #grants = new Map(); // by token; null if the grant is not on record

  constructor(context) {
    this.#context = context;
  }

  /** Returns for each request the holder of the token that it was sent with, or undefined. */
  async find(requests) {
    if (this.#grants.size > MAX_REMEMBERED) this.#grants.clear();
    const tokens = requests.filter(carriesToken).map(({ token }) => token);
    await this.#readGrants(new Set(tokens.filter((token) => !this.#grants.has(token))));
    return requests.map((request) => {
      const grant = carriesToken(request) && this.#grants.get(request.token);
      return grant && covers(grant.resource, request.key ?? request.resource)
        ? grant.holder
        : undefined;
    });
  }

  async #readGrants(missing) {
    const { client, rights, signal } = this.#context;
    for (const resource of rights.scopes()) {
      const query = { resource, code: "granted", limit: 1000, signal };
      while (missing.size > 0) {
        const { decisions, next } = await client.decisions(query);
        for (const grant of decisions) {
          if (missing.delete(grant.token)) this.#grants.set(grant.token, grant);
        }
        if (!next || decisions.at(-1).token < Math.min(...missing)) break;
        query.before = next;
      }
    }
    for (const token of missing) this.#grants.set(token, null);
  }
}
