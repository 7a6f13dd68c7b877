// Runs one page. A page is a module in pages/ that exports mount(root, context):
//
//   client               the Client of the user
//   post(path, request)  see Session.post
//   rights               the Rights of the user
//   params               the URLSearchParams of the address
//   signal               aborts when the user leaves the page
//   poll(task, everyMs)  repeats a task and shows its errors. Returns a function to run it now
//   showError(error)     shows an error above the page. Without an argument it removes it
//
// A page is mounted again when its parameters change, unless mount returns { update(params) }.

import { FencekvError } from "../fencekv.js";
import { h, render } from "./dom.js";
import { poll } from "./poll.js";
import { errorNotice } from "./ui.js";

export class Page {
  #leaving = new AbortController();
  #errors = new Map(); // by the task that failed
  #notices = h("div", { class: "page-errors" });
  #session;
  #mounted;

  constructor(name, session) {
    this.name = name;
    this.#session = session;
  }

  async open(main, mount, params) {
    const root = h("div", { class: `page page-${this.name}` });
    main.replaceChildren(this.#notices, root);
    const context = {
      client: this.#session.client,
      post: (path, request) => this.#session.post(path, request),
      rights: this.#session.rights,
      params,
      signal: this.#leaving.signal,
      poll: (task, everyMs) => this.#poll(task, everyMs),
      showError: (error) => this.#setError(mount, error),
    };
    try {
      this.#mounted = await mount(root, context);
    } catch (error) {
      context.showError(error);
    }
  }

  /** Passes on new parameters, and reports whether the page could take them. */
  update(params) {
    this.#mounted?.update?.(params);
    return Boolean(this.#mounted?.update);
  }

  close() {
    this.#leaving.abort();
    for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  }

  #poll(task, everyMs) {
    const run = async () => {
      await task();
      this.#setError(task, undefined);
    };
    const onError = (error) => {
      if (error.code === "unreachable") this.#session.check();
      this.#setError(task, error);
    };
    return poll(run, { everyMs, signal: this.#leaving.signal, onError });
  }

  #setError(source, error) {
    if (this.#leaving.signal.aborted || error?.name === "AbortError") return;
    if (error && !(error instanceof FencekvError)) reportError(error);
    if (error?.code === "unauthenticated") this.#session.check();
    if (error) this.#errors.set(source, error);
    else this.#errors.delete(source);
    const [first] = this.#errors.values();
    this.#notices.classList.toggle("temporary", !!first?.temporary && first.outcome !== "unknown");
    render(this.#notices, first && errorNotice(first));
  }
}
