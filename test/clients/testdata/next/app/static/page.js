import { Client } from "fencekv";

export const dynamic = "error"; // the build fails unless the page is static

export default async function Page() {
  return (await Client.fromEnv().get("title")).text;
}
