import { toSafeCounter, unsignedId, type WireInt64 } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";

export function termFromWire(value: WireInt64 | null | undefined): Term {
  return toSafeCounter(value, "term") as Term;
}

/** Converts a member id. Returns `undefined` for 0, which is never a member id and means "unknown". */
export function optionalMemberId(value: WireInt64): MemberId | undefined {
  const id = unsignedId(value);
  return id === 0n ? undefined : (id as MemberId);
}
