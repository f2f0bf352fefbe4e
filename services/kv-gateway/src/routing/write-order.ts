import { binaryString } from "@quorate/base";
import { isSingleKey } from "@quorate/mvcc";
import type { WriteCall } from "../call/routed-call";
import { everyRange } from "./key-prefixes";

/** The send sequence numbers of the last writes of one connection. */
interface LastWrites {
  anyWrite: number;
  /** The last write of a range of keys, or without keys, such as the revocation of a lease. */
  multiKeyWrite: number;
  readonly byKey: Map<string, number>;
}

/**
 * Sets `laterWriteMayHaveApplied` for each of `calls` whose connection has a later write in `sent` that can
 * touch the same key.
 */
export function markUnsafeToResend(calls: readonly WriteCall[], sent: readonly WriteCall[]): void {
  const connections = new Map<string | undefined, LastWrites>();
  for (const call of sent.filter(needsOrdering)) {
    const last = connections.get(call.address) ?? {
      anyWrite: 0,
      multiKeyWrite: 0,
      byKey: new Map<string, number>(),
    };
    connections.set(call.address, last);
    const keys = singleKeysOf(call);
    last.anyWrite = Math.max(last.anyWrite, call.sendSequence);
    if (keys === undefined) last.multiKeyWrite = Math.max(last.multiKeyWrite, call.sendSequence);
    for (const key of keys ?? []) last.byKey.set(key, Math.max(last.byKey.get(key) ?? 0, call.sendSequence));
  }
  for (const call of calls.filter(needsOrdering)) {
    const last = connections.get(call.address);
    if (last === undefined || last.anyWrite < call.sendSequence) continue;
    const isLater = (key: string): boolean => (last.byKey.get(key) ?? 0) > call.sendSequence;
    call.laterWriteMayHaveApplied ||=
      last.multiKeyWrite > call.sendSequence || (singleKeysOf(call)?.some(isLater) ?? true);
  }
}

/** Only the writes of clients that change keys have an order to keep. */
function needsOrdering({ address, request, kind }: WriteCall): boolean {
  return address !== undefined && (request !== undefined || kind === "lease-revoke");
}

/** Returns the keys of a write, or `undefined` unless it names each of them singly. */
function singleKeysOf({ request }: WriteCall): readonly string[] | undefined {
  if (request === undefined) return undefined;
  const keys: string[] = [];
  const namesAll = everyRange(request, ({ key, rangeEnd }) => {
    keys.push(binaryString(key));
    return isSingleKey({ key, rangeEnd });
  });
  return namesAll ? keys : undefined;
}
