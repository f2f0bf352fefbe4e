import { crc32, utf8 } from "@quorate/base";
import { FIRST_CHANGE_REVISION, type RecentChanges } from "@quorate/lineage";
import { readEvents, type ReadView, type Revision } from "@quorate/mvcc";
import type { AppliedPosition } from "@quorate/state-machine";

/**
 * The maximum number of revisions that are hashed. It bounds the time for a store that is never compacted.
 */
const HASHED_REVISIONS_MAX = 100_000;

/**
 * Computes one hash for each of the newest revisions. Only the fields that clients see are hashed, because
 * members may store the same event in different ways.
 */
export function hashRecentChanges(
  view: ReadView,
  { revision, compactRevision }: AppliedPosition,
): RecentChanges {
  const fromRevision = Math.max(
    FIRST_CHANGE_REVISION,
    compactRevision + 1,
    revision + 1 - HASHED_REVISIONS_MAX,
  );
  const hashes = new Array<number>(revision + 1 - fromRevision).fill(0);
  for (const { kind, main, kv } of readEvents(view, fromRevision as Revision)) {
    const eventHeader = `${kind} ${kv.createRevision} ${kv.version} ${kv.lease} ${kv.key.length} ${kv.value.length}`;
    const offset = main - fromRevision;
    hashes[offset] = crc32(kv.value, crc32(kv.key, crc32(utf8(eventHeader), hashes[offset])));
  }
  return { fromRevision, hashes };
}
