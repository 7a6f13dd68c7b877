// Sends one request, and reads its response.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { encode, present } from "./encoding.js";
import { invalid } from "./errors.js";
import { onAbort, Stopwatch } from "./time.js";

const MAX_ANSWER = 64 * 2 ** 20; // bytes. No answer or event of a node is that long

// Sends requests with node:http, because fetch can choose neither an address nor certificates.
export class DirectHttp {
  #files; // the names of those for TLS, by their option in node:tls
  #contents;
  #read; // a Stopwatch, started when the files were last read
  #agents = {};

  constructor(files) {
    this.#files = present(files);
  }

  // Returns a function like fetch, unless fetch itself will do.
  fetchFor({ url, address }) {
    if (!address && !(this.#files.length > 0 && url.startsWith("https:"))) return undefined;
    return (href, init) => this.#send(new URL(href), address, init);
  }

  async #send(url, address, { method, headers, body, signal }) {
    const secure = url.protocol === "https:";
    const http = await (secure ? import("node:https") : import("node:http"));
    const options = {
      ...(secure && (await this.#certificates())),
      ...(address && { hostname: address, servername: url.hostname }),
      agent: (this.#agents[url.protocol] ??= new http.Agent({ keepAlive: true, timeout: 60_000 })),
      method,
      headers: { ...headers, Host: url.host },
    };
    signal.throwIfAborted();
    const response = await new Promise((resolve, reject) => {
      const request = http.request(url, options, resolve).on("error", reject);
      onAbort(signal, () => request.res?.complete || request.destroy());
      request.end(body === undefined ? undefined : encode(body));
    });
    const chunks = response[Symbol.asyncIterator]();
    const reader = { read: () => chunks.next(), cancel: async () => response.destroy() };
    const { statusCode: status } = response;
    const head = { status, ok: status >= 200 && status < 300 };
    return { ...head, headers: new Headers(response.headers), body: { getReader: () => reader } };
  }

  // The files may be replaced while the program runs. Meanwhile the old contents stay in use.
  async #certificates() {
    if (this.#contents && this.#read.elapsedMs < 1000) return this.#contents;
    this.#read = new Stopwatch();
    try {
      const { readFileSync } = await import("node:fs");
      const contents = Object.fromEntries(
        this.#files.map(([option, file]) => [option, readFileSync(file, "utf8")]));
      (await import("node:tls")).createSecureContext(contents); // does the key fit?
      this.#contents = contents;
    } catch (cause) {
      const detail = `The files for TLS can't be used: ${cause}\nCheck cacert, cert and key.`;
      if (!this.#contents) throw invalid(detail, { cause });
    }
    return this.#contents;
  }
}

// One request and its answer. It does not rely on fetch to obey its signal, because the fetch of
// Node.js 18 can lose the signal in a garbage collection.
export class Exchange {
  #controller = new AbortController();
  #unlisten;
  #reader;
  unsent = false; // the request still waits for a login
  signal = this.#controller.signal;

  constructor(callerSignal) {
    this.#unlisten = onAbort(callerSignal, () => this.#controller.abort());
  }

  // Waits for a promise, unless the time runs out or the caller aborts.
  limit(ms, promise) {
    const timer = setTimeout(() => this.#controller.abort(), ms);
    let unlisten;
    return new Promise((resolve, reject) => {
      unlisten = onAbort(this.signal, () => reject(new Error("timed out")));
      promise.then(resolve, reject);
    }).finally(() => {
      clearTimeout(timer);
      unlisten();
    });
  }

  // Takes over the body, and closes it even if the response comes after the end of the exchange.
  adopt(response) {
    this.#reader = response.body?.getReader();
    onAbort(this.signal, () => this.#reader?.cancel().catch(() => {}));
  }

  async *chunks() {
    const reader = this.#reader;
    for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
  }

  async bytes() {
    const chunks = [];
    let size = 0;
    for await (const chunk of this.chunks()) {
      chunks.push([chunk, size]);
      size += chunk.length;
      if (size > MAX_ANSWER) throw new Error("the answer is too long");
    }
    const bytes = new Uint8Array(size);
    for (const [chunk, offset] of chunks) bytes.set(chunk, offset);
    return bytes;
  }

  close() {
    this.#unlisten();
    this.#controller.abort();
  }
}

export async function* linesOf(chunks) {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of chunks) {
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    if (rest.length > MAX_ANSWER) throw new Error("an event is too long");
    yield* lines.filter(Boolean);
  }
}
