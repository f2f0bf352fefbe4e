import type { QuorateClient } from "@quorate/client";
import { withRetries } from "../../connection/retries";

/** Returns true if the server is Quorate, and false if it is etcd. */
export async function isQuorate(client: Pick<QuorateClient, "status">): Promise<boolean> {
  const { storageVersion } = await withRetries((options) => client.status(options));
  return /\+quorate\.\d+$/.test(storageVersion);
}
