// Plays the story of a late worker with real requests. The chart learns of it only from the store.

import { h, render } from "../../lib/dom.js";
import { shellCommand, shortNumber } from "../../lib/format.js";
import { navigate } from "../../lib/router.js";

const LEASE_MS = 3000; // of worker A
const READING_MS = 1200;

/** The late write has this reason, by which the overview knows that nothing needs attention. */
export const STORY_REASON = "the console's late-worker story";

export class Story {
  narration = h("div", { role: "status" });
  button; // absent if the user has no place for a scratch key
  key;
  onstep;
  #context;
  #playing = false;

  constructor(context) {
    this.#context = context;
    const prefix = scratchPrefix(context.rights);
    const attributes = { id: "story", onclick: () => this.#run(prefix) };
    this.button = prefix && h("button", attributes, "Run the late-worker story");
  }

  async #run(prefix) {
    if (this.#playing) return;
    this.button.ariaDisabled = this.#playing = true; // a disabled button would lose the focus
    this.key = `${prefix}report-${Math.random().toString(16).slice(2, 8)}`;
    this.#context.showError();
    navigate("timeline", { resource: this.key });
    try {
      await this.#play(this.#context.client, this.key);
    } catch (error) {
      this.#context.showError(error);
      const command = shellCommand("fencekv delete", this.key);
      await this.#tell(`The story broke off. To clean up, run: ${command}`, "warn");
    }
    this.button.ariaDisabled = this.#playing = false;
  }

  // This continues if the user opens another page, so that it always cleans up.
  async #play(client, key) {
    const a = await client.acquire(key, { holder: "worker A", ttlMs: LEASE_MS });
    await this.#tell(`Worker A takes the lock and gets token ${shortNumber(a.token)}.`);
    await client.put(key, "the draft of A", { token: a.token });
    await this.#tell("A writes a draft. Then it freezes, and its lease expires.");
    const b = await client.acquire(key, { holder: "worker B", ttlMs: 60_000, waitMs: 30_000 });
    try {
      await this.#tell(`Worker B takes over with a higher token, ${shortNumber(b.token)}.`);
      await client.put(key, "the report of B", { token: b.token });
      await this.#tell("B writes its report.");
      const late = { token: a.token, reason: STORY_REASON };
      await expectRefusal(client.put(key, "the report of A", late));
      await this.#tell("A wakes up and writes, as if it still held the lock.", "danger");
    } finally {
      await client.delete(key, { token: b.token, reason: "the story cleans up" });
      await client.release(b);
    }
    await this.#tell("The lock could not stop A's late write. The fencing token did. " +
      "To clean up, B deleted the scratch key.", "ok");
  }

  #tell(text, tone = "accent") {
    render(this.narration, h("p", { class: `notice ${tone}` }, text));
    this.onstep();
    return new Promise((resolve) => setTimeout(resolve, READING_MS));
  }
}

function scratchPrefix(rights) {
  const needed = ["read", "write", "lock"];
  return needed.flatMap((right) => rights.scopes(right))
    .map((scope) => `${scope}demo/`)
    .find((prefix) => needed.every((right) => rights.can(right, prefix)));
}

async function expectRefusal(write) {
  try {
    await write;
  } catch (error) {
    if (error.code === "stale_owner") return;
    throw error;
  }
  throw new Error("The store accepted the late write. This is a bug in fencekv. Please report it.");
}
