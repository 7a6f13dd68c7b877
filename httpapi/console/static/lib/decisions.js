// Reads the store's decisions in the same way on every page.

import { shortNumber } from "./format.js";

// With these codes, the token says nothing about who sent the request.
const FOREIGN_CODES = ["token_not_issued", "token_not_yours", "forbidden", "unauthenticated"];

/** Reports whether the token was the sender's. Refused lock operations have that of the holder. */
export function carriesToken({ write, code, token }) {
  return Boolean(token && write) && !FOREIGN_CODES.includes(code);
}

/** The reason in the history of a key that the store has deleted at the end of its lease. */
export const LEASE_ENDED = "the lease has ended";

/** Completes "The write was refused, because …". */
export function whyLate({ code, enforcedBy }) {
  if (code === "token_retired") return "its lock had ended";
  if (code === "token_not_issued") return "its token was for another key, or ended long ago";
  switch (enforcedBy?.cause) {
    case "issue":
    case "write":
      return `${enforcedBy.holder ?? "somebody"} had taken over ` +
        `with token ${shortNumber(enforcedBy.token)}`;
    case "revoke": return "the lock had been revoked";
    case "restore": return "the store had been restored";
    case "displace": return "the lock had been granted again";
    default: return "the token was stale";
  }
}
