import {
  ACTIVE_RECORD,
  BACKUP_COPY_NAME,
  lineageOf,
  copyFieldsFromRecord,
  type SurveyedCopy,
} from "@quorate/lifecycle";
import { lastAppliedEntry, endOf, lastEntry, type NodeData, type Disk, type DataCopy } from "./data";
import type { Node } from "./node";

/**
 * How much `quorate recover` sees of a copy: a directory with all revisions, a compacted directory, or the
 * status of a running member.
 */
export const COPY_VISIBILITIES = ["whole", "compacted", "running"] as const;
export type CopyVisibility = (typeof COPY_VISIBILITIES)[number];
const KEPT_REVISIONS = 2;

export function hasCopy({ disk }: Pick<DataCopy, "disk">): boolean {
  return disk.data !== undefined && disk.data.log.length > 0 && disk.corruption?.part !== "log";
}

export function takeBackup({ data, lineage, machine }: Node): DataCopy {
  const record = { ...ACTIVE_RECORD, lineage, identity: machine.disk.record.identity };
  return {
    name: BACKUP_COPY_NAME,
    kind: "backup",
    disk: { record, data: { ...data, log: data.log.slice(0, data.commit) } },
  };
}

/** Returns the quarantined copies that a directory has after its current data are quarantined too. */
export function withDataQuarantined(disk: Disk): Disk[] {
  const { quarantined = [], record, data } = disk;
  return hasCopy({ disk }) ? [...quarantined, { record, data: { ...data! } }] : [...quarantined];
}

export function listQuarantined({ name, disk: { quarantined = [] } }: DataCopy): DataCopy[] {
  return quarantined.map((disk, index) => ({
    name: `${name}/former-${index + 1}`,
    kind: "quarantined",
    disk,
  }));
}

/** Describes a copy as `quorate recover` would find it. */
export function describeCopy({ name, disk, kind }: DataCopy, visibility: CopyVisibility): SurveyedCopy {
  const data = disk.data!;
  const { record } = disk;
  const committed = { index: data.commit, revision: lastAppliedEntry(data).revision };
  const description = {
    name,
    where: "",
    lineage: lineageOf(record, data.clusterId),
    last: endOf(data),
    committed,
  };
  const { revision } = lastEntry(data);
  if (kind === "backup") return { ...description, revision, backupCreatedAt: 0 };
  const { memberId } = data;
  if (visibility === "running" && kind === undefined)
    return {
      ...description,
      memberId,
      revision: committed.revision,
      unappliedEntries: data.log.length - data.commit,
    };
  const hashes = listPuts(data)
    .slice(visibility === "whole" ? 0 : -KEPT_REVISIONS)
    .map(({ write }) => write.toString(2).length);
  return {
    ...{ ...description, ...copyFieldsFromRecord(record, data.clusterId), revision },
    ...(kind === undefined ? { memberId } : { quarantined: { directory: name, name, cluster: "" } }),
    changes: { fromRevision: revision + 1 - hashes.length, hashes },
  };
}

export function listPuts({ log }: NodeData): { readonly revision: number; readonly write: bigint }[] {
  return log.flatMap(({ revision, writes }, index) => {
    const write = writes ^ (log[index - 1]?.writes ?? writes);
    return write === 0n ? [] : [{ revision, write }];
  });
}
