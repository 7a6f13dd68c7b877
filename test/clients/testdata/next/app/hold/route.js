import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "fencekv";

export const dynamic = "force-dynamic";

// Holds a lock for longer than its TTL and a first renewal, and then lets a rival try to get it.
export async function GET() {
  const kv = Client.fromEnv();
  const lock = await kv.lock("held", { ttlMs: 6000 });
  await sleep(10_000, null, { signal: lock.signal });
  const rival = await Client.fromEnv().acquire("held", { ttlMs: 1000, holder: "rival" })
    .then(() => "granted", ({ code }) => code);
  await lock.release().catch(() => {}); // the rival's result says more
  return Response.json({ rival });
}
