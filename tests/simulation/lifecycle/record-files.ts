import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { MemberRecord } from "@quorate/lifecycle";
import { readMemberRecord, readRecord, writeMemberRecord, writeRecord } from "@quorate/member-directory";
import { jsonWithIds } from "@quorate/storage";
import { check } from "./violation";

/**
 * The shapes of the records that were checked. Files are slow, so a process checks only one record of each
 * shape.
 */
const shapes = new Set<string>();

/**
 * Checks that a record is read back from its files as it was written, also on a machine that has no data
 * directory yet.
 */
export async function checkRecordFiles(record: MemberRecord, isSeparateNode: boolean): Promise<void> {
  const shape = `${isSeparateNode} ${jsonWithIds(record).replace(/[\da-f]*\d[\da-f]*|\["[^\]]*\]|"directories":\{.*?\}/g, "")}`;
  if (shapes.has(shape)) return;
  shapes.add(shape);
  const root = await mkdtemp(join(tmpdir(), "quorate-life-"));
  try {
    const directory = join(root, "data");
    if (isSeparateNode) writeRecord(directory, record);
    else await writeMemberRecord(directory, record);
    const [written, read] = [record, (isSeparateNode ? readRecord : readMemberRecord)(directory)].map(
      (version) => jsonWithIds(version),
    );
    check(
      isDeepStrictEqual(JSON.parse(written!), JSON.parse(read!)),
      () => `the record ${written} comes back as ${read}`,
    );
  } finally {
    await rm(root, { recursive: true });
  }
}
