import { titleFrom } from "../../checked.js";

export const dynamic = "force-dynamic";

// React remembers the response of a fetch without a signal, as long as the page's context lasts.
export default async function Page() {
  return titleFrom("page/", () => fetch(process.env.HEALTH_URL));
}
