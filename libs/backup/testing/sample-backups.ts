import {
  BACKUP_FORMAT,
  type BackupEnd,
  type BackupHead,
  backupId,
  encodeManifest,
  type Manifest,
} from "../src/manifest";

/** 2026-11-23, a Monday, at noon. */
export const NOON = Date.UTC(2026, 10, 23, 12);

export function sampleHead(
  fields: Partial<BackupHead> & { readonly revision?: number; readonly random?: string } = {},
): BackupHead {
  const { revision = 10, random = "00000001", ...head } = fields;
  const kind = head.kind ?? "full";
  const createdAt = head.createdAt ?? NOON;
  return {
    id: backupId(kind, createdAt, revision, random),
    kind,
    parent: undefined,
    cluster: "north",
    clusterId: 0xc1n,
    memberId: 2n,
    members: [1n, 2n, 3n].map((id) => ({ id, name: `n${id}`, learner: false })),
    createdAt,
    version: "0.1.0",
    sinceRevision: 0,
    ...head,
  };
}

export function sampleEnd(fields: Partial<BackupEnd> = {}): BackupEnd {
  return {
    revision: 10,
    compactRevision: -1,
    appliedIndex: 20,
    appliedTerm: 3,
    rows: 5,
    rowBytes: 100,
    keys: 2,
    hashKv: { hash: 7, revision: 10, compactRevision: -1 },
    marks: [],
    ...fields,
  };
}

/** A manifest without stored data. */
export function sampleManifest(
  fields: Partial<Omit<BackupHead, "parent">> &
    Partial<BackupEnd> & { readonly on?: Manifest; readonly random?: string } = {},
): Manifest {
  const { on, random = "00000001", ...rest } = fields;
  const revision = rest.revision ?? 10;
  const head = sampleHead({
    kind: on === undefined ? "full" : "incremental",
    parent: on && { id: on.id, sha256: on.data.sha256 },
    sinceRevision: on?.revision ?? 0,
    revision,
    random,
    ...(rest.createdAt === undefined ? {} : { createdAt: rest.createdAt }),
    ...(rest.clusterId === undefined ? {} : { clusterId: rest.clusterId }),
  });
  return {
    formatVersion: BACKUP_FORMAT,
    ...head,
    ...sampleEnd({ ...rest, revision }),
    data: { bytes: 100, sha256: Buffer.from(head.id).toString("hex").padEnd(64, "0").slice(-64) },
    encryption: undefined,
  };
}

/** An unencrypted manifest as a store holds it. */
export function storedManifest(manifest: Manifest): Uint8Array {
  return encodeManifest(manifest, undefined);
}
