/* eslint-disable quorate/no-blocking-calls -- small files, which change only at the start or in a command */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { hexId, parseHexId } from "@quorate/base";
import { NO_RECORD, type Identity, type Lineage, type MemberRecord } from "@quorate/lifecycle";
import { readRecord, writeRecord, FORMATS } from "@quorate/raft-node";
import { jsonWithIds, HEX_ID, writeJsonFile } from "@quorate/storage";
import * as z from "zod";
import { ownDirectoryIn } from "../folder/member-directory";
import { readMember, writeMember } from "../folder/member-file";
import { isSeparated } from "../joining/broker-names";
import { readRecoveryFile } from "./recovery-file";

/*
 * `quorate member` repeats parts of its record in `member.json` and `recovered.json`. These files stay when its data are set aside, and
 * earlier builds know only them. So they win over `lifecycle.json`.
 */

const SUCCESSION_JSON = {
  format: FORMATS.recovery,
  schema: z.object({
    /** The clusters that this member's cluster replaces, the newest first. */
    formerIds: z.array(HEX_ID),
    rejoin: z.array(z.string()).optional(),
    rival: HEX_ID.optional(),
  }),
};

const FILE = "recovered.json";

/** @param folder `--data-dir`. @throws {StoredMemberError} A file is damaged. */
export function readMemberRecord(folder: string): MemberRecord {
  const dataDir = ownDirectoryIn(folder);
  const record = readRecord(join(dataDir, "member"));
  const identity = readMember(dataDir) ?? (record.hasBegun ? record.identity : undefined);
  const { formerIds = [], rejoin, rival } = readRecoveryFile(join(folder, FILE), SUCCESSION_JSON) ?? {};
  const isCurrent = [identity?.clusterId, identity?.forced?.clusterId].includes(
    record.lineage?.clusterId ?? 0n,
  );
  const lineage = identity === undefined || isCurrent ? record.lineage : earlierLineage(identity, formerIds);
  return {
    ...record,
    identity,
    lineage,
    rejoin,
    rivalId: rival === undefined ? undefined : parseHexId(rival),
  };
}

/** Writes the files whose contents change. */
export async function writeMemberRecord(folder: string, record: MemberRecord): Promise<void> {
  const dataDir = ownDirectoryIn(folder);
  const { identity, lineage, rejoin, rivalId } = record;
  const formerIds = (lineage?.ancestors ?? []).map(({ clusterId }) => hexId(clusterId));
  const path = join(folder, FILE);
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  // This file comes first, because a member that gives way must know where to go.
  if (formerIds.length === 0 && rejoin === undefined && rivalId === undefined) rmSync(path, { force: true });
  else
    writeJsonFile(path, SUCCESSION_JSON, {
      formerIds,
      rejoin,
      rival: rivalId,
    });
  writeRecord(join(dataDir, "member"), record);
  if (identity !== undefined && jsonWithIds(identity) !== jsonWithIds(readMember(dataDir) ?? NO_RECORD))
    await writeMember(dataDir, identity);
}

/** `recovered.json` outlives the data when an operator restores `member/`. So it counts only for a cluster that a recovery can have made. */
function earlierLineage({ clusterId }: Identity, formerIds: readonly string[]): Lineage | undefined {
  const ancestors = formerIds.map((id) => ({ clusterId: parseHexId(id) }));
  const isOwn = isSeparated(clusterId) && ancestors.every((ancestor) => ancestor.clusterId !== clusterId);
  return isOwn && ancestors.length > 0 ? { clusterId, ancestors } : undefined;
}
