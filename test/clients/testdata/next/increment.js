/** @param {import("fencekv").Client} kv @param {string} key */
export function increment(kv, key) {
  return kv.withLock(key, async (lock) => {
    const next = Number((await kv.get(key)).text) + 1;
    await lock.put(key, String(next));
    return next;
  });
}
