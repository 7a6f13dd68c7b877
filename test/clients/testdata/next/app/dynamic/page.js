import { Client } from "fencekv";

export const dynamic = "force-dynamic";

// React remembers the responses of fetch while it renders a page.
export default async function Page() {
  const kv = Client.fromEnv();
  const before = await kv.get("title");
  await kv.put("title", `${before.text}!`);
  return (await kv.get("title")).text;
}
