// Shows revisions, tokens and IDs so that a click copies them.

import { h } from "./dom.js";
import { shortNumber } from "./format.js";
import { announce } from "./ui.js";

const CONFIRMATION = { pseudoElement: "::after", duration: 1200 };

/** Returns "revision …4711". */
export function numbered(noun, number) {
  return [`${noun} `, copyable(number, shortNumber(number))];
}

export function copyable(value, shown = value) {
  const onclick = ({ currentTarget }) => {
    if (!copy(String(value))) {
      prompt("Copy this:", value);
      return;
    }
    currentTarget.animate({ visibility: ["visible", "visible"] }, CONFIRMATION);
    announce(`Copied ${value}`);
  };
  return h("button", { type: "button", class: "copy", title: `Copy ${value}`, onclick }, shown);
}

/** Returns a fact of the evidence, which can be copied if it is a number. */
export function fact(value) {
  return typeof value === "number" ? copyable(value) : value;
}

// navigator.clipboard does not exist without TLS.
function copy(text) {
  let copied = false;
  document.oncopy = (event) => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
    copied = true;
  };
  document.execCommand("copy");
  document.oncopy = null;
  return copied;
}
