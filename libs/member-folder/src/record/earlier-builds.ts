/* eslint-disable quorate/no-blocking-calls -- small files, which change only at the start or in a command */
/**
 * Exports a member's record for earlier builds, and takes over what such a build has changed.
 *
 * A member may go back to a build that doesn't know `lifecycle.json`, run there, and return. That build reads and writes four other files:
 * `founding.json` and `admission.json` in the raft-node's directory, `member.json` and `recovered.json` beside it. So each change of the
 * record is written to these files too. If they differ from the record later, either an earlier build has changed them, or a kill has
 * interrupted the change. In both cases they have the truth.
 *
 * A migration at the first start would be simpler, but would close the way back.
 */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { hexId, parseHexId } from "@quorate/base";
import type { Identity, Lineage } from "@quorate/lifecycle";
import { DamagedJsonError, HEX_ID, readJsonFile, writeJsonFile, type JsonFormat } from "@quorate/storage";
import * as z from "zod";
import { isSeparated } from "../ids/cluster-id";
import { anchorOf, LOG_DIRECTORY } from "../node/anchor-of";
import { readMember } from "./member-file";
import type { StoredRecord } from "./record-codec";
import { ADMISSION, AGREEMENT, SUCCESSOR } from "./record-schema";
import { readRecoveryFile, RECOVERY_FORMAT } from "./recovery-file";

export const FOUNDING_FORMAT = 1;
export const ADMISSION_FORMAT = 1;
export const FOUNDING_FILE = "founding.json";
const ADMISSION_FILE = "admission.json";
const RECOVERED_FILE = "recovered.json";

const FOUNDING_JSON = {
  format: FOUNDING_FORMAT,
  schema: AGREEMENT.partial().extend({ directoryId: z.string(), hasBegun: z.boolean() }),
};
const ADMISSION_JSON = { format: ADMISSION_FORMAT, schema: ADMISSION };
const RECOVERED_JSON = {
  format: RECOVERY_FORMAT,
  schema: z.object({
    /** The clusters that this member's cluster replaces, the newest first. */
    formerIds: z.array(HEX_ID),
    rejoin: z.array(z.string()).optional(),
    rival: HEX_ID.optional(),
    /** Earlier builds ignore it. Like `rejoin`, it must outlast a quarantine. */
    cancelled: SUCCESSOR.optional(),
  }),
};

/** Writes the files in a raft-node's directory. */
export function exportToNodeFiles(dataDir: string, record: StoredRecord): void {
  const { directoryId, hasBegun, agreement, admission } = record;
  if (directoryId !== undefined)
    writeJsonFile(join(dataDir, FOUNDING_FILE), FOUNDING_JSON, { directoryId, hasBegun, ...agreement });
  if (admission === undefined) rmSync(join(dataDir, ADMISSION_FILE), { force: true });
  else writeJsonFile(join(dataDir, ADMISSION_FILE), ADMISSION_JSON, admission);
}

/** @param found What `lifecycle.json` in the raft-node's directory says, if it is whole. */
export function withNodeFiles(dataDir: string, found: StoredRecord | undefined): StoredRecord {
  const founding = readUnlessDamaged(join(dataDir, FOUNDING_FILE), FOUNDING_JSON);
  const stored = founding === undefined || founding.directoryId === found?.directoryId ? found : undefined;
  const hasLog = existsSync(join(dataDir, LOG_DIRECTORY));
  const admission = existsSync(join(dataDir, ADMISSION_FILE))
    ? (readUnlessDamaged(join(dataDir, ADMISSION_FILE), ADMISSION_JSON) ??
      stored?.admission ??
      admissionInAnchor(dataDir))
    : stored?.hasBegun === true
      ? stored.admission
      : undefined;
  if (founding === undefined) return { ...stored, admission, hasBegun: stored?.hasBegun === true || hasLog };
  const {
    directoryId,
    hasBegun,
    clusterId,
    hasInitialBackup,
    directories = new Map<bigint, string>(),
  } = founding;
  const agreement = clusterId === undefined ? undefined : { clusterId, directories, hasInitialBackup };
  return { ...stored, directoryId, hasBegun: hasBegun || stored?.hasBegun === true, agreement, admission };
}

/** Writes `recovered.json`, or removes it if the record has nothing for it. @param folder `--data-dir`. */
export function exportRecoveredFile(
  folder: string,
  { lineage, rejoin, rivalId, cancelled }: StoredRecord,
): void {
  const formerIds = (lineage?.ancestors ?? []).map(({ clusterId }) => hexId(clusterId));
  const path = join(folder, RECOVERED_FILE);
  if (formerIds.length === 0 && rejoin === undefined && rivalId === undefined) rmSync(path, { force: true });
  else writeJsonFile(path, RECOVERED_JSON, { formerIds, rejoin, rival: rivalId, cancelled });
}

/**
 * Adds what `member.json` and `recovered.json` say. These two files also outlast a quarantine.
 *
 * @param folder `--data-dir`. After a takeover, the member's own `dataDir` is inside it.
 */
export function withMemberFiles(folder: string, dataDir: string, record: StoredRecord): StoredRecord {
  const identity = readMember(dataDir) ?? (record.hasBegun ? record.identity : undefined);
  const {
    formerIds = [],
    rejoin,
    rival,
    cancelled,
  } = readRecoveryFile(join(folder, RECOVERED_FILE), RECOVERED_JSON) ?? {};
  const isCurrent = [identity?.clusterId, identity?.forced?.clusterId].includes(
    record.lineage?.clusterId ?? 0n,
  );
  const lineage = identity === undefined || isCurrent ? record.lineage : earlierLineage(identity, formerIds);
  return {
    ...record,
    identity,
    lineage,
    rejoin,
    cancelled,
    rivalId: rival === undefined ? undefined : parseHexId(rival),
  };
}

/** `recovered.json` outlives the data when an operator restores `member/`. So it counts only for a cluster that a recovery can have made. */
function earlierLineage({ clusterId }: Identity, formerIds: readonly string[]): Lineage | undefined {
  const ancestors = formerIds.map((id) => ({ clusterId: parseHexId(id) }));
  const isOwn = isSeparated(clusterId) && ancestors.every((ancestor) => ancestor.clusterId !== clusterId);
  return isOwn && ancestors.length > 0 ? { clusterId, ancestors } : undefined;
}

function admissionInAnchor(dataDir: string): StoredRecord["admission"] {
  const anchor = anchorOf(dataDir);
  return anchor && { memberId: anchor.memberId, isGranted: true };
}

export function readUnlessDamaged<T>(path: string, kind: JsonFormat<T>): T | undefined {
  try {
    return readJsonFile(path, kind);
  } catch (error) {
    if (error instanceof DamagedJsonError) return undefined;
    throw error;
  }
}
