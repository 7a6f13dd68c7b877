import { titleFrom } from "../../checked.js";

export const dynamic = "force-dynamic";
export const fetchCache = "default-cache"; // as in a handler without the line above

export async function GET() {
  const health = (signal) => fetch(process.env.HEALTH_URL, { signal });
  return new Response(await titleFrom("route/", health));
}
