import { ACTIVE_RECORD, BACKUP, lineageOf, recordedFacts, type FoundData } from "@quorate/lifecycle";
import { appliedOf, endOf, lastOf, type Data, type Disk, type Holder } from "./data";
import type { Node } from "./node";

/** How much `quorate recover` sees of a copy: a directory with all revisions, a compacted directory, or the status of a running member. */
export const SIGHTS = ["whole", "compacted", "running"] as const;
export type Sight = (typeof SIGHTS)[number];
const KEPT_REVISIONS = 2;

export function hasCopy({ disk }: Pick<Holder, "disk">): boolean {
  return disk.data !== undefined && disk.data.log.length > 0 && disk.corruption?.part !== "log";
}

export function backupOf({ data, lineage, machine }: Node): Holder {
  const record = { ...ACTIVE_RECORD, lineage, identity: machine.disk.record.identity };
  return {
    name: BACKUP,
    kind: "backup",
    disk: { record, data: { ...data, log: data.log.slice(0, data.commit) } },
  };
}

/** Returns what a directory has quarantined, once its present data are among that. */
export function quarantining(disk: Disk): Disk[] {
  const { quarantined = [], record, data } = disk;
  return hasCopy({ disk }) ? [...quarantined, { record, data: { ...data! } }] : [...quarantined];
}

export function quarantinedAt({ name, disk: { quarantined = [] } }: Holder): Holder[] {
  return quarantined.map((disk, at) => ({ name: `${name}/former-${at + 1}`, kind: "quarantined", disk }));
}

export function foundIn({ name, disk, kind }: Holder, sight: Sight): FoundData {
  const data = disk.data!;
  const { record } = disk;
  const committed = { index: data.commit, revision: appliedOf(data).revision };
  const found = { name, where: "", lineage: lineageOf(record, data.clusterId), last: endOf(data), committed };
  const { revision } = lastOf(data);
  if (kind === "backup") return { ...found, revision, madeAt: 0 };
  const { memberId } = data;
  if (sight === "running" && kind === undefined)
    return {
      ...found,
      memberId,
      revision: committed.revision,
      unappliedEntries: data.log.length - data.commit,
    };
  const hashes = putsOf(data)
    .slice(sight === "whole" ? 0 : -KEPT_REVISIONS)
    .map(({ write }) => write.toString(2).length);
  return {
    ...{ ...found, ...recordedFacts(record, data.clusterId), revision },
    ...(kind === undefined ? { memberId } : { quarantined: { directory: name, name, cluster: "" } }),
    changes: { fromRevision: revision + 1 - hashes.length, hashes },
  };
}

export function putsOf({ log }: Data): { readonly revision: number; readonly write: bigint }[] {
  return log.flatMap(({ revision, writes }, at) => {
    const write = writes ^ (log[at - 1]?.writes ?? writes);
    return write === 0n ? [] : [{ revision, write }];
  });
}
