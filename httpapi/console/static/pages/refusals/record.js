// Reads the log of decisions, as far as the user may see it.

import { carriesToken } from "../../lib/decisions.js";
import { covers } from "../../lib/rights.js";

const MAX_REMEMBERED = 1000;
const REREAD_MS = 30_000;

/**
 * Reads decisions for a poll. It remembers each page, and then asks only for newer decisions. Twice
 * a minute it reads the whole page again, because decisions also grow too old or are forgotten.
 */
export class DecisionPages {
  #client;
  #known = new Map(); // query -> {decisions, more, newest, readAt}

  constructor(client) {
    this.#client = client;
  }

  /** Returns one page of the decisions about several resources, newest first. */
  async read(resources, query) {
    const bySeq = new Map(); // a transaction can be about two of them
    let more = false;
    for (const resource of resources) {
      const page = await this.readOne({ ...query, resource });
      for (const decision of page.decisions) bySeq.set(decision.seq, decision);
      if (page.more) more = true;
    }
    const decisions = [...bySeq.values()].sort((a, b) => b.seq - a.seq).slice(0, query.limit);
    return { decisions, next: more || bySeq.size > query.limit ? decisions.at(-1).seq : undefined };
  }

  /** Returns {decisions, more} for one resource. The query must have a limit. */
  async readOne(query) {
    for (const [name, { readAt }] of this.#known) {
      if (Math.abs(Date.now() - readAt) > REREAD_MS) this.#known.delete(name);
    }
    const name = JSON.stringify(query);
    const known = this.#known.get(name) ?? { decisions: [], readAt: Date.now() };
    const fresh = await this.#client.decisions({ ...query, after: known.newest });
    const { decisions, next, newest } = fresh;
    // A node behind the same proxy may lag, and a restore may have replaced the record.
    if (newest < known.newest) {
      this.#known.delete(name);
      return this.readOne(query);
    }
    const all = [...decisions, ...known.decisions];
    const more = Boolean(next || known.more) || all.length > query.limit;
    const page = { decisions: all.slice(0, query.limit), more, newest, readAt: known.readAt };
    this.#known.set(name, page);
    return page;
  }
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
    const missing = new Set(tokens.filter((token) => !this.#grants.has(token)));
    // A grant is older than the refusals of its token.
    const isOnRecord = requests.every(({ seq }) => seq);
    const before = isOnRecord ? Math.max(...requests.map(({ seq }) => seq)) : undefined;
    await this.#readGrants(missing, before);
    return requests.map((request) => {
      const grant = carriesToken(request) && this.#grants.get(request.token);
      return grant && covers(grant.resource, request.key ?? request.resource)
        ? grant.holder
        : undefined;
    });
  }

  async #readGrants(missing, before) {
    const { client, rights, signal } = this.#context;
    for (const resource of rights.scopes()) {
      const query = { resource, code: "granted", before, limit: 125, signal };
      while (missing.size > 0) {
        const { decisions, next } = await client.decisions(query);
        for (const grant of decisions) {
          if (missing.delete(grant.token)) this.#grants.set(grant.token, grant);
        }
        if (!next || decisions.at(-1).token < Math.min(...missing)) break;
        query.before = next;
        query.limit = Math.min(2 * query.limit, 1000);
      }
    }
    for (const token of missing) this.#grants.set(token, null);
  }
}
