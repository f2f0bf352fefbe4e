import type { MemberId } from "@quorate/raft";
import type { Revision } from "@quorate/mvcc";
import type { Transport } from "@quorate/transport";
import {
  encodeMaintenanceRequest,
  etcdserverpb,
  type RawMaintenanceQuery,
  type Subjects,
  tryDecode,
  decodeHashAnswer,
} from "@quorate/wire";

/** The range that a hash covers. Hashes of different ranges can't be compared. */
export interface HashPlace {
  readonly revision: Revision;
  /** The beginning of the history that "hash-kv" covers. */
  readonly compactRevision: Revision;
}

/** "hash-kv": the history since the compact revision. "hash-state": the key-values at the revision. */
export type HashKind = "hash-kv" | "hash-state";

/**
 * Asks members for the hash of one range, each on its maintenance subject.
 *
 * @param done Called once, with the hashes of this very range. A member without one is unchecked: it can't be reached,
 *   is not there yet, or has compacted further.
 */
export function askHashes(
  members: readonly MemberId[],
  kind: HashKind,
  place: HashPlace,
  dependencies: { readonly transport: Transport; readonly subjects: Subjects },
  timeoutMs: number,
  done: (hashes: ReadonlyMap<MemberId, number>) => void,
): void {
  const { transport, subjects } = dependencies;
  const { revision } = place;
  const query: RawMaintenanceQuery =
    kind === "hash-state"
      ? { kind, revision }
      : { kind, bytes: etcdserverpb.HashKVRequest.encode({ revision }).finish() };
  const payload = encodeMaintenanceRequest(query, timeoutMs);
  const hashes = new Map<MemberId, number>();
  let open = members.length;
  for (const member of members) {
    transport.request(subjects.node(member, "maintenance"), payload, { timeoutMs }, (result) => {
      const told = result.kind === "answer" ? tryDecode(decodeHashAnswer, result.payload) : undefined;
      const hasSameHistory = kind === "hash-state" || told?.compactRevision === place.compactRevision;
      if (told?.revision === revision && hasSameHistory) hashes.set(member, told.hash);
      open -= 1;
      if (open === 0) done(hashes);
    });
  }
}
