// Sends one request, and reads its response.

import { Deadline, onAbort, TIMED_OUT } from "./time.js";

const MAX_ANSWER = 64 * 2 ** 20; // bytes. No answer or event of a node is that long

// One request and its answer. It does not rely on fetch to obey its signal, because the program may
// pass its own fetch.
export class Exchange {
  /** @type {AbortController | undefined} */
  #controller;
  /** @type {Set<() => unknown>} */
  #endListeners = new Set();
  #unlisten;
  #reader;
  ended = false; // it has timed out, or was aborted or closed
  unsent = false; // the request still waits for a login or a file
  connecting = false; // it still waits for a dial or a handshake
  reached = false; // it has a TCP connection, as far as anybody can tell
  /** @type {import("./traffic.js").Traffic | undefined} */
  traffic;
  mayConnectAgain = () => true; // although another request has left a handshake
  /** @type {((heardAt: number) => boolean) | undefined} see replacements.js */
  skipsIdle;
  /** @type {((heardUntil: number) => void) | undefined} is set if it has skipped any */
  closeIdle;
  /** @type {(sign: import("./pacer.js").Sign) => void} */
  onNodeResponse = () => {};

  constructor(callerSignal) {
    this.#unlisten = onAbort(callerSignal, () => this.#end());
  }

  // Aborts at the end. Prefer onEnd, because a signal costs much in the benchmark's rows.
  get signal() {
    if (!this.#controller) {
      this.#controller = new AbortController();
      this.onEnd(() => this.#controller?.abort());
    }
    return this.#controller.signal;
  }

  /**
   * Calls `listener` at the end, or now if that is past. Returns a function that stops listening.
   * @param {() => unknown} listener
   */
  onEnd(listener) {
    if (this.ended) listener();
    else this.#endListeners.add(listener);
    return () => this.#endListeners.delete(listener);
  }

  throwIfEnded() {
    if (this.ended) this.signal.throwIfAborted();
  }

  // Waits for a promise, unless the time runs out or the caller aborts. Pauses of the program
  // also postpone the deadline of the call.
  limit(ms, promise, deadline) {
    const cancel = new Deadline(ms, deadline).onExpiry(() => this.#end());
    let unlisten;
    return new Promise((resolve, reject) => {
      unlisten = this.onEnd(() => reject(new Error(TIMED_OUT)));
      promise.then(resolve, reject);
    }).finally(() => {
      cancel();
      unlisten();
    });
  }

  // Takes over the body, and closes it even if the response comes after the end of the exchange.
  adopt(response) {
    this.#reader = response.body?.getReader();
    this.onEnd(() => this.#reader?.cancel().catch(() => {}));
  }

  async *chunks() {
    const reader = this.#reader;
    if (!reader) return; // as with the status 304
    for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
  }

  async bytes() {
    const chunks = [];
    let size = 0;
    // The generator chunks() would cost too much in the benchmark's rows.
    while (this.#reader) {
      const { value: chunk, done } = await this.#reader.read();
      if (done) break;
      chunks.push([chunk, size]);
      size += chunk.length;
      if (size > MAX_ANSWER) throw new Error("the response is too long");
    }
    const bytes = new Uint8Array(size);
    for (const [chunk, offset] of chunks) bytes.set(chunk, offset);
    return bytes;
  }

  close() {
    this.#unlisten();
    this.#end();
  }

  #end() {
    if (this.ended) return;
    this.ended = true;
    for (const listener of this.#endListeners) listener();
  }
}

// Yields the lines that have arrived together, as an array.
export async function* linesOf(chunks) {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of chunks) {
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    if (rest.length > MAX_ANSWER) throw new Error("an event is too long");
    if (lines.some(Boolean)) yield lines.filter(Boolean);
  }
}
