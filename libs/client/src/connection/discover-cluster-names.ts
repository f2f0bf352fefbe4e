import { randomBytes } from "node:crypto";
import { EMPTY_BYTES, decodeUtf8, type Clock } from "@quorate/base";
import type { Transport } from "@quorate/transport";

export interface DiscoveryOptions {
  /** The prefix of the subjects on which the broker lets the transport receive. */
  readonly inboxPrefix: string;
  /** The names of the services to ask. */
  readonly services: readonly string[];
  /** How long to collect responses, in milliseconds. */
  readonly listenMs: number;
  /** Stops listening as soon as this cluster has answered. */
  readonly expected?: string | undefined;
}

/** Returns the NATS service discovery subject, on which all instances of a service report their endpoints. */
export function infoSubject(service: string): string {
  return `$SRV.INFO.${service}`;
}

/**
 * Returns the sorted names of the clusters whose services respond through the broker. A user without
 * permission for service discovery finds none.
 */
export async function discoverClusterNames(
  { inboxPrefix, services, listenMs, expected }: DiscoveryOptions,
  {
    transport,
    clock,
  }: { readonly transport: Pick<Transport, "subscribe" | "publish">; readonly clock: Clock },
): Promise<string[]> {
  const inbox = `${inboxPrefix}.${randomBytes(8).toString("hex")}`;
  const clusters = new Set<string>();
  const done = Promise.withResolvers<void>();
  const subscription = transport.subscribe(inbox, ({ payload }) => {
    for (const name of parseClusterNames(decodeUtf8(payload))) clusters.add(name);
    if (expected !== undefined && clusters.has(expected)) done.resolve();
  });
  for (const service of services) transport.publish(infoSubject(service), EMPTY_BYTES, { reply: inbox });
  const timer = clock.setTimer(listenMs, done.resolve);
  await done.promise;
  timer.cancel();
  subscription.unsubscribe();
  return [...clusters].sort();
}

/**
 * Extracts cluster names from a response to `$SRV.INFO`, which lists subjects such as `quorate.NAME.kv.put`.
 * The text is searched, not parsed, because any client of the broker may respond with anything.
 */
function parseClusterNames(info: string): string[] {
  return Array.from(info.matchAll(/"subject":"quorate\.([\w-]{1,64})\./g), ([, name]) => name!);
}
