import { Client } from "fencekv";
import { increment } from "../../../increment.js";

export const dynamic = "force-dynamic";

const DISPATCHER = Symbol.for("undici.globalDispatcher.2");

// Each way increments a key, and calls `see` for the requests that pass its wrapper.
const ways = {
  plain: (key) => increment(Client.fromEnv(), key),

  option(key, see) {
    const send = (url, init) => see(fetch(new Request(url, init)));
    return increment(Client.fromEnv({ fetch: send }), key);
  },

  mock(key, see) {
    const beneath = fetch;
    return incrementWith("fetch", (url, init) => see(beneath(url, init)), key);
  },

  dispatcher(key, see) {
    const beneath = globalThis[DISPATCHER];
    const dispatch = (...args) => see(beneath.dispatch(...args));
    return incrementWith(DISPATCHER, { dispatch }, key);
  },
};

export async function GET(_, { params: { way } }) {
  let isWrapped = false;
  const count = await ways[way](`count/${way}`, (result) => {
    isWrapped = true;
    return result;
  });
  return Response.json({ count, isWrapped });
}

/** @param {string | symbol} name @param {unknown} replacement @param {string} key */
async function incrementWith(name, replacement, key) {
  const original = globalThis[name];
  globalThis[name] = replacement;
  try {
    return await increment(Client.fromEnv(), key);
  } finally {
    globalThis[name] = original;
  }
}
