import { Client } from "fencekv";

const configs = {};

// Starts a config in the first request that needs it.
export async function titleFrom(prefix, health) {
  configs[prefix] ??= Client.fromEnv().config(prefix, { health });
  return (await configs[prefix]).current.title;
}
