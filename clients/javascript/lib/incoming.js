// Gives a response of node:http the parts of fetch's Response that the client uses. Real Headers
// and a stream's iterator cost too much in the benchmark's row javascript-read.

export class IncomingResponse {
  /** @param {any} message */
  constructor(message) {
    this.status = message.statusCode;
    this.ok = this.status >= 200 && this.status < 300;
    this.headers = new IncomingHeaders(message.headers);
    this.body = { getReader: () => readerOf(message) };
  }
}

class IncomingHeaders {
  #fields;

  /** @param {Record<string, string>} fields by their names in lower case */
  constructor(fields) {
    this.#fields = fields;
  }

  /** @param {string} name */
  get(name) {
    return this.#fields[name.toLowerCase()] ?? null;
  }

  /** @param {string} name */
  has(name) {
    return this.get(name) !== null;
  }
}

/** @param {any} message */
function readerOf(message) {
  const cancel = async () => message.destroy();
  const hasArrived = message.readableLength === Number(message.headers["content-length"]);
  if (hasArrived && !message.destroyed) {
    // The connection is free for the next request only after this event.
    const ended = new Promise((resolve) => message.on("end", resolve).on("close", resolve));
    const read = async () => {
      const value = message.read();
      if (value) return { value, done: false };
      message.resume(); // a paused stream would not notice an end that comes later
      await ended;
      if (!message.readableEnded) throw new Error("the connection was closed");
      return { done: true };
    };
    return { read, cancel };
  }
  const chunks = message[Symbol.asyncIterator]();
  return { read: () => chunks.next(), cancel };
}
