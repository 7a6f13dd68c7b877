// What differs between Node.js, Bun, Deno and browsers.

export const { process, Bun, Deno } = /** @type {any} */ (globalThis);

// Browsers, Bun and Deno resend a request when its connection breaks, without telling the program.
// Only the fetch of Node.js is known not to.
export const RESENDS_SILENTLY =
  !process?.versions?.node || "location" in globalThis || Boolean(Bun || Deno);

// A proxy resends in the same way. With this header, nodes and the client take the same care.
// Browsers forbid it.
export const OWN_VIA = (Bun && "1.1 bun") || (Deno && "1.1 deno") || undefined;
