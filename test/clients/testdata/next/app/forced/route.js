import { Client } from "fencekv";
import { increment } from "../../increment.js";

export const dynamic = "force-dynamic";
export const fetchCache = "force-cache";

export async function GET() {
  return Response.json({ count: await increment(Client.fromEnv(), "forced"), isWrapped: false });
}
