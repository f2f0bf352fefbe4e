import { randomBytes } from "node:crypto";
import { EMPTY_BYTES, textOf, type Clock } from "@quorate/base";
import type { Transport } from "@quorate/transport";

export interface ListenOptions {
  /** The prefix of the subjects on which the broker lets the transport receive. */
  readonly inboxPrefix: string;
  /** The names of the services to ask. */
  readonly services: readonly string[];
  readonly listenMs: number;
  /** Stops listening as soon as this cluster has answered. */
  readonly expected?: string | undefined;
}

/** Returns the subject on which all processes of a service tell their subjects, as every service of NATS does. */
export function infoSubject(service: string): string {
  return `$SRV.INFO.${service}`;
}

/** Returns the names of the clusters whose services answer through the broker, sorted. A user with other rights hears none. */
export async function clustersHeard(
  { inboxPrefix, services, listenMs, expected }: ListenOptions,
  {
    transport,
    clock,
  }: { readonly transport: Pick<Transport, "subscribe" | "publish">; readonly clock: Clock },
): Promise<string[]> {
  const inbox = `${inboxPrefix}.${randomBytes(8).toString("hex")}`;
  const found = new Set<string>();
  const done = Promise.withResolvers<void>();
  const subscription = transport.subscribe(inbox, ({ payload }) => {
    for (const name of clustersOf(textOf(payload))) found.add(name);
    if (expected !== undefined && found.has(expected)) done.resolve();
  });
  for (const service of services) transport.publish(infoSubject(service), EMPTY_BYTES, { reply: inbox });
  const timer = clock.setTimer(listenMs, done.resolve);
  await done.promise;
  timer.cancel();
  subscription.unsubscribe();
  return [...found].sort();
}

/** Returns the clusters in the subjects of a service's INFO, such as `quorate.NAME.kv.put`. Anybody may answer, so it may be no INFO. */
function clustersOf(info: string): string[] {
  return Array.from(info.matchAll(/"subject":"quorate\.([\w-]{1,64})\./g), ([, name]) => name!);
}
