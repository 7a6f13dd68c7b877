// A JavaScript service that takes new settings without a restart. Usage: api.mjs ENVIRONMENT NAME
import process from "node:process";
import { Client } from "fencekv";

/** @typedef {{timeout: number, url: URL, key: string}} Settings */

/**
 * Throws if the service can't work with a document. The old settings then stay.
 * @param {any} document
 * @returns {Settings}
 */
function check({ timeout, payments }) {
  if (!(timeout > 0)) throw new RangeError("timeout must be positive");
  return { timeout, url: new URL(payments.url), key: payments.key };
}

/**
 * Runs every five seconds. A rollout undoes a change that makes it fail.
 * A real service would call its payment provider. Here, only pay.example counts as reachable.
 * @returns {boolean}
 */
function health() {
  return config.current.url.hostname.endsWith("pay.example");
}

/** @param {Settings} settings */
function show({ timeout, url }) {
  console.log(`timeout=${timeout} payments=${url}`);
}

const [env, name] = process.argv.slice(2);
const kv = Client.fromEnv();
const layers = [`cfg/${env}/defaults/`, `cfg/${env}/api/`, `secrets/${env}/api/`];
const config = await kv.config(layers, {
  name, check, health, onChange: show, cache: `${name}.json`,
});
process.on("SIGTERM", () => config.close()); // so that a stop doesn't count as a crash
show(config.current); // a real service reads config.current once for each request
