import { binaryString } from "@quorate/base";
import { isSingleKey } from "@quorate/mvcc";
import type { WriteCall } from "../call/routed-call";
import { everyRange } from "./key-prefixes";

/**
 * The last writes that one connection has sent. Each write is identified by its `sendSequence`: its position
 * in the order in which writes were first sent.
 */
interface LastWrites {
  /** The number of the last write of any kind. */
  anyWrite: number;
  /**
   * The number of the last write that affects a range of keys or names no keys, such as a lease revocation.
   */
  multiKeyWrite: number;
  /** For each key, the number of the last write to it. */
  readonly byKey: Map<string, number>;
}

/**
 * Marks the writes in `calls` that must not be sent again, by setting `laterWriteMayHaveApplied`. A write is
 * marked if `sent` has a later write of the same connection that can touch the same key.
 */
export function markUnsafeToResend(calls: readonly WriteCall[], sent: readonly WriteCall[]): void {
  const lastWritesByConnection = new Map<string | undefined, LastWrites>();
  for (const call of sent.filter(needsOrdering)) {
    const lastWrites = lastWritesByConnection.get(call.address) ?? {
      anyWrite: 0,
      multiKeyWrite: 0,
      byKey: new Map<string, number>(),
    };
    lastWritesByConnection.set(call.address, lastWrites);
    const keys = singleKeysOf(call);
    lastWrites.anyWrite = Math.max(lastWrites.anyWrite, call.sendSequence);
    if (keys === undefined) lastWrites.multiKeyWrite = Math.max(lastWrites.multiKeyWrite, call.sendSequence);
    for (const key of keys ?? [])
      lastWrites.byKey.set(key, Math.max(lastWrites.byKey.get(key) ?? 0, call.sendSequence));
  }
  for (const call of calls.filter(needsOrdering)) {
    const lastWrites = lastWritesByConnection.get(call.address);
    if (lastWrites === undefined || lastWrites.anyWrite < call.sendSequence) continue;
    const hasLaterWrite = (key: string): boolean => (lastWrites.byKey.get(key) ?? 0) > call.sendSequence;
    call.laterWriteMayHaveApplied ||=
      lastWrites.multiKeyWrite > call.sendSequence || (singleKeysOf(call)?.some(hasLaterWrite) ?? true);
  }
}

/**
 * Whether a write must keep its order among the writes of its connection. That applies only to client writes
 * that change keys.
 */
function needsOrdering({ address, request, kind }: WriteCall): boolean {
  return address !== undefined && (request !== undefined || kind === "lease-revoke");
}

/**
 * Returns the keys that a write names. Returns `undefined` if the write has a key range, or names no keys.
 */
function singleKeysOf({ request }: WriteCall): readonly string[] | undefined {
  if (request === undefined) return undefined;
  const keys: string[] = [];
  const hasOnlySingleKeys = everyRange(request, ({ key, rangeEnd }) => {
    keys.push(binaryString(key));
    return isSingleKey({ key, rangeEnd });
  });
  return hasOnlySingleKeys ? keys : undefined;
}
