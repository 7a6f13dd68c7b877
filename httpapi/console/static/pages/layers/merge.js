// Walks over several folders side by side, at one revision. It holds one page of each, so the size
// of the folders doesn't matter.

const PAGE = 200;
const JOB_TYPE = "application/vnd.fencekv.job+json"; // the record of a job is no configuration

/** Returns the store's revision, and those of the prefixes that have no keys at it. */
export async function survey(client, prefixes, signal) {
  const { storeRevision: revision } = await client.list({ prefix: prefixes[0], limit: 1, signal });
  const isEmpty = async (prefix) =>
    (await keysUnder(client, { prefix, revision, limit: 1, signal }).next()).done;
  const empty = await Promise.all(prefixes.map(isEmpty));
  return { revision, empty: prefixes.filter((_, i) => empty[i]) };
}

/**
 * Yields {name, keys} for each name after `after` that has `contains` in it. A name is a key
 * without its prefix. `keys` has an item for each prefix, which is undefined if it lacks the name.
 */
export async function* namesUnder(client, prefixes, { after, contains, revision, signal }) {
  const query = { contains, revision, signal, values: true, limit: PAGE };
  const lists = prefixes.map((prefix) =>
    keysUnder(client, { ...query, prefix, after: after && prefix + after }));
  const heads = await Promise.all(lists.map(async (list) => (await list.next()).value));
  while (heads.some(Boolean)) {
    const names = heads.map((head, i) => head?.key.slice(prefixes[i].length));
    const [name] = names.filter((each) => each !== undefined).sort(inStoreOrder);
    const keys = heads.map((head, i) => (names[i] === name ? head : undefined));
    // The node also finds the text in a prefix, which would show some layers without the others.
    if (name.toLowerCase().includes(contains.toLowerCase())) yield { name, keys };
    for (const [i, key] of keys.entries()) {
      if (key) heads[i] = (await lists[i].next()).value;
    }
  }
}

async function* keysUnder(client, query) {
  let page = { next: query.after };
  do {
    page = await client.list({ ...query, after: page.next });
    yield* page.keys.filter(({ contentType }) => contentType !== JOB_TYPE);
  } while (page.next);
}

// The store compares bytes of UTF-8. The operator < would put emoji before U+E000.
function inStoreOrder(a, b) {
  let i = 0;
  while (i < a.length && a[i] === b[i]) i++;
  return (a.codePointAt(i) ?? -1) - (b.codePointAt(i) ?? -1);
}
