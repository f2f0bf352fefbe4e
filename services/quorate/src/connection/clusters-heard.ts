import { randomBytes } from "node:crypto";
import { pause, systemClock } from "@quorate/base";
import { brokerAccess, NatsTransport } from "@quorate/transport-nats";
import { brokerUserOptions, parseClusterName, SERVICE_NAME } from "@quorate/wire";
import type { ClusterAddress } from "./cluster-address";

const LISTEN_MS = 500;

/**
 * Returns the names of the clusters whose gateways answer through the broker, sorted. Gateways announce their subjects, as every service of
 * NATS does. A user with other rights hears none.
 *
 * @param expected Stops listening as soon as this one has answered.
 */
export async function clustersHeard(
  { servers, cluster, flags }: Pick<ClusterAddress, "servers" | "cluster" | "flags">,
  expected?: string,
): Promise<string[]> {
  const { login, ...access } = brokerAccess({ ...flags, natsUrl: servers.split(",") });
  const { inboxPrefix } = brokerUserOptions(parseClusterName(cluster), { roles: ["client"], user: login });
  await using transport = await NatsTransport.connect(
    { ...access, inboxPrefix, name: "quorate-cli" },
    { clock: systemClock },
  );
  const inbox = `${inboxPrefix}.${randomBytes(8).toString("hex")}`;
  const found = new Set<string>();
  const isFound = Promise.withResolvers<void>();
  transport.subscribe(inbox, ({ payload }) => {
    for (const name of clustersOf(Buffer.from(payload).toString())) found.add(name);
    if (expected !== undefined && found.has(expected)) isFound.resolve();
  });
  transport.publish(`$SRV.INFO.${SERVICE_NAME.gateway}`, new Uint8Array(), { reply: inbox });
  await Promise.race([pause(LISTEN_MS), isFound.promise]);
  return [...found].sort();
}

/** Returns the clusters in the subjects of a service's INFO, such as `quorate.NAME.kv.put`. */
function clustersOf(info: string): string[] {
  const { endpoints = [] } = JSON.parse(info) as { endpoints?: readonly { subject: string }[] };
  return endpoints.flatMap(({ subject }) => /^quorate\.([^.]+)\./.exec(subject)?.[1] ?? []);
}
