import { join } from "node:path";
import type { MeasuredCopy } from "@quorate/lifecycle";
import { SCRATCH } from "@quorate/member-folder";
import { openMemberCopy } from "../startup/restore/member-copy";

/** Measures the data of a member that doesn't run, without changing them. */
export async function measureCopy(
  path: string,
  fromIndex: number | undefined,
): Promise<MeasuredCopy | "unreadable"> {
  try {
    await using copy = await openMemberCopy(path, join(path, SCRATCH), fromIndex);
    const committed = { term: copy.committed.term, index: copy.committed.index };
    return { last: copy.last, committed, revision: copy.position.revision, fromRevision: copy.fromRevision };
  } catch {
    return "unreadable";
  }
}
