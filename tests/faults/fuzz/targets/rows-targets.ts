import { createHash } from "node:crypto";
import { BackupCorruptError, BackupFormatError, backupId, decodeManifest } from "@quorate/backup";
import { concatBytes, crc32, crc32c, InvariantError, decodeUtf8, utf8, writeUint32 } from "@quorate/base";
import { CorruptDatabaseError, decodeLeaseRow, encodeLeaseRow } from "@quorate/etcd-data";
import { readRows, writtenDatabase } from "../../../../libs/etcd-data/testing/written-database";
import { EventFormatError, type Event, type LeaseId, type Revision } from "@quorate/mvcc";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import { UnsupportedVersionError } from "@quorate/state-machine";
import { ByteWriter } from "../../../../libs/mvcc/src/rows/byte-writer";
import { decodeEventRow, encodeEvent, eventRow, eventRowKey } from "../../../../libs/mvcc/src/rows/event-row";
import {
  historyKey,
  modRevisionOfHistoryKey,
  prefixOfHistoryKey,
  userKeyOfPrefix,
} from "../../../../libs/mvcc/src/rows/history-row";
import { decodeRecord } from "../../../../libs/state-machine/src/lease-rows";
import {
  decodeMembership,
  encodeMembership,
} from "../../../../libs/state-machine/src/membership/membership-row";
import { loadCompaction, loadPosition } from "../../../../libs/state-machine/src/meta-rows";
import {
  ANCHOR_SLOT_BYTES,
  decodeAnchorSlot,
  encodeAnchorSlot,
} from "../../../../libs/storage/src/anchor-slot";
import { encodeManifest } from "../../../../libs/backup/src/manifest";
import * as log from "../../../../libs/storage/src/log-rows";
import {
  decodeHeader,
  decodeLine,
  encodeKey,
  encodeLease,
  encodeTrailer,
} from "../../../../services/quorate/src/admin/export/export-format";
import { ZodError } from "zod";
import { explainFence, parseFenceMarker } from "@quorate/member-directory";
import { fuzzTarget, type FuzzTarget } from "../engine/fuzz-target";

const identity = {
  clusterId: 5n,
  clusterName: "dev",
  memberId: 7n as MemberId,
  memberName: "n1",
  directoryId: "d",
  refoundedFrom: 9n,
};
const configuration = { incoming: [1n, 2n] as MemberId[], outgoing: [3n] as MemberId[], learners: [] };

/**
 * Gives half of the inputs, chosen by their first byte, a valid checksum. Random mutations would never pass
 * it.
 */
function logRow<Value>(
  name: string,
  key: Uint8Array,
  read: (key: Uint8Array, row: Uint8Array) => Value | undefined,
  row: (key: Uint8Array, value: Value) => Uint8Array,
  values: readonly Value[],
): FuzzTarget {
  const unsealed = (sealed: Uint8Array): Uint8Array => concatBytes([Uint8Array.of(1), sealed.subarray(4)]);
  return fuzzTarget<Value | undefined>({
    name,
    decode: (input) => {
      if (((input[0] ?? 0) & 1) === 0) return read(key, input.subarray(1));
      const sealed = concatBytes([new Uint8Array(4), input.subarray(1)]);
      writeUint32(sealed, 0, crc32(input.subarray(1), crc32(key)));
      return read(key, sealed);
    },
    declares: [],
    encode: (value) => (value === undefined || !isWritable(value) ? undefined : unsealed(row(key, value))),
    seeds: () => values.map((value) => unsealed(row(key, value))),
  });
}

/** Counters above 2^53-1 and incomplete identities are never written. */
function isWritable(value: unknown): boolean {
  if (typeof value === "number") return Number.isSafeInteger(value);
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return value !== undefined;
  return Object.values(value).every(isWritable);
}

function decodeSealedSlot(input: Uint8Array): unknown {
  const slot = new Uint8Array(ANCHOR_SLOT_BYTES);
  slot.set(input.subarray(0, ANCHOR_SLOT_BYTES - 4));
  writeUint32(slot, ANCHOR_SLOT_BYTES - 4, crc32c(slot.subarray(0, ANCHOR_SLOT_BYTES - 4)));
  return [decodeAnchorSlot(slot), decodeAnchorSlot(input)];
}

const position = {
  clusterId: 5n,
  memberId: 7n as MemberId,
  incarnation: 2,
  term: 3 as Term,
  vote: 7n as MemberId,
  last: { term: 3 as Term, index: 9 as LogIndex },
  chain: 11,
};

const kv = {
  key: utf8("a"),
  createRevision: 5,
  modRevision: 5,
  version: 1,
  value: utf8("v"),
  lease: 3n as LeaseId,
};
const events = [
  { kind: "put", main: 5, sub: 0, kv, supersededRevision: 0, historyBytes: 0 },
  {
    kind: "put",
    main: 6,
    sub: 0,
    kv: { ...kv, modRevision: 6, version: 2 },
    supersededRevision: 5,
    historyBytes: 40,
  },
] as unknown as readonly Event[];

function encodedEvents(): Uint8Array {
  const writer = new ByteWriter();
  for (const event of events) encodeEvent(writer, event);
  return eventRow(writer.view(0, writer.length));
}

const backup = backupId("incremental", 1_769_860_800_000, 12, "00c0ffee");

/** A manifest with a valid hash. */
function decodeSealedManifest(input: Uint8Array): unknown {
  const body = input.subarray(1);
  if (((input[0] ?? 0) & 1) === 0) return decodeManifest(backup, body, undefined);
  const hash = createHash("sha256").update(decodeUtf8(body)).digest("hex");
  return decodeManifest(backup, utf8(`${decodeUtf8(body)}\nsha256 ${hash}\n`), undefined);
}

function manifestBody(): Uint8Array {
  const whole = encodeManifest(
    {
      ...{ formatVersion: 4, id: backup, kind: "incremental", cluster: "dev", clusterId: 5n, memberId: 7n },
      parent: { id: backupId("full", 1_769_860_000_000, 9, "0badcafe"), sha256: "0".repeat(64) },
      members: [{ id: 7n, name: "n1", learner: false }],
      ...{
        createdAt: 1_769_860_800_000,
        version: "0.1.0",
        sinceRevision: 9,
        revision: 12,
        compactRevision: -1,
      },
      ...{ appliedIndex: 20, appliedTerm: 2, rows: 3, rowBytes: 90, keys: 0 },
      hashKv: { hash: 77, revision: 12, compactRevision: -1 },
      marks: [{ time: 1_769_860_800_000, revision: 12 }],
      ...{ data: { bytes: 100, sha256: "1".repeat(64) }, encryption: undefined },
    },
    undefined,
  );
  return concatBytes([Uint8Array.of(1), whole.subarray(0, whole.indexOf(0x0a))]);
}

/**
 * The reader of the log checks its rows. For other rows the storage engine does, so a corrupt one is a broken
 * invariant.
 */
export const rowsTargets: readonly FuzzTarget[] = [
  logRow("log-entry", log.entryKey(5), log.decodeEntryRow, log.encodeEntryRow, [
    { index: 5 as LogIndex, term: 2 as Term, type: "command", chain: 77, data: utf8("data") },
    { index: 5 as LogIndex, term: 2 as Term, type: "empty", chain: 0, data: new Uint8Array(0) },
  ]),
  logRow("log-hard-state", log.META_KEYS.hardState, log.decodeHardStateRow, log.encodeHardStateRow, [
    { term: 2 as Term, vote: 3n as MemberId, commit: 9 as LogIndex },
    { term: 2 as Term, vote: undefined, commit: 9 as LogIndex },
  ]),
  logRow(
    "log-configuration",
    log.META_KEYS.configuration,
    log.decodeConfigurationRow,
    log.encodeConfigurationRow,
    [configuration],
  ),
  logRow(
    "log-compacted",
    log.META_KEYS.compacted,
    (key, row) => log.decodeNumbersRow(key, row, 3),
    log.encodeNumbersRow,
    [[1, 2, 3]],
  ),
  {
    // The JSON is read only after its checksum, so it always comes from some version of the program.
    ...logRow(
      "log-identity",
      log.META_KEYS.identity,
      log.decodeIdentityRow,
      (key, read) => log.encodeIdentityRow(key, read.identity, read.format),
      [{ format: log.LOG_FORMAT, identity }],
    ),
    declares: [SyntaxError, RangeError, TypeError],
  },
  fuzzTarget({
    name: "anchor-slot",
    decode: decodeSealedSlot,
    declares: [],
    seeds: () => [
      encodeAnchorSlot(4, position),
      encodeAnchorSlot(5, { ...position, vote: undefined, chain: undefined }),
    ],
  }),
  fuzzTarget({
    name: "event-row",
    decode: (input) => decodeEventRow(eventRowKey(5 as Revision, 0), input),
    declares: [InvariantError, EventFormatError],
    seeds: () => [encodedEvents()],
  }),
  fuzzTarget({
    name: "history-key",
    decode: (input) => historyKey(input, 7 as Revision),
    declares: [],
    encode: (row) =>
      modRevisionOfHistoryKey(row) === 7 ? userKeyOfPrefix(prefixOfHistoryKey(row)) : new Uint8Array(0),
    seeds: () => [utf8("a\0b"), Uint8Array.of(0, 0xff, 0, 1)],
    dictionary: [Uint8Array.of(0, 0xff), Uint8Array.of(0, 1)],
  }),
  fuzzTarget({
    name: "state-meta",
    decode: (input) => {
      const view = { get: () => input } as unknown as Parameters<typeof loadCompaction>[0];
      return (input.length === 36 ? loadPosition : loadCompaction)(view);
    },
    declares: [InvariantError],
    seeds: () => [new Uint8Array(36), new Uint8Array(28)],
  }),
  fuzzTarget({
    name: "lease-record",
    decode: (input) => decodeRecord(1n as LeaseId, input),
    declares: [InvariantError],
    seeds: () => [new Uint8Array(24)],
  }),
  fuzzTarget({
    name: "membership-row",
    decode: decodeMembership,
    declares: [SyntaxError, RangeError, TypeError, UnsupportedVersionError],
    seeds: () => [
      encodeMembership({
        isBootstrapped: true,
        clusterId: 5n,
        clusterVersion: 2,
        members: [
          { id: 1n as MemberId, name: "n1", peerUrls: [], clientUrls: ["http://a"], clusterVersionMax: 2 },
        ],
        removed: [4n as MemberId],
        configuration,
        changes: [8n],
      }),
    ],
  }),
  fuzzTarget({
    name: "fence-mark",
    decode: (input) => {
      const mark = parseFenceMarker(decodeUtf8(input));
      // An operator relies on this file. It must not look better than it is.
      if (explainFence("data", mark).includes("undefined")) throw new Error("It tells half of a mark");
      if (mark.part !== "state" && mark.part !== "log")
        throw new Error(`It tells of damage to ${String(mark.part)}`);
      return mark;
    },
    declares: [],
    seeds: () => [
      utf8(
        JSON.stringify({
          format: 1,
          part: "state",
          why: "w",
          at: "t",
          memberName: "n",
          memberId: "1",
          isOnlyCopy: false,
        }),
      ),
    ],
    dictionary: ["null", "[]", "{}", '"format":1'].map(utf8),
  }),
  fuzzTarget({
    name: "backup-manifest",
    decode: decodeSealedManifest,
    declares: [BackupCorruptError, BackupFormatError],
    seeds: () => [manifestBody()],
  }),
  fuzzTarget({
    name: "export-line",
    decode: (input) =>
      (((input[0] ?? 0) & 1) === 0 ? decodeHeader : decodeLine)(decodeUtf8(input.subarray(1))),
    declares: [SyntaxError, ZodError],
    seeds: () => {
      const fields = { createRevision: 2, modRevision: 5, version: 3 };
      return [
        encodeKey({ key: utf8("a"), value: utf8("v"), lease: 3n, ...fields }),
        encodeKey({ key: Uint8Array.of(0xff), value: Uint8Array.of(0xfe), lease: 0n, ...fields }),
        encodeLease({ id: -1n, grantedTtl: 60, remainingTtl: 3 }),
        encodeTrailer({ keys: 1, leases: 1, sha256: "0".repeat(64) }),
      ].map((line) => utf8(`1${line}`));
    },
    dictionary: ["null", "[]", '"grantedTtl":1', '"sha256":""'].map(utf8),
  }),
  fuzzTarget({
    name: "bbolt",
    // Reading must end for any file: each page at most once, and rows in order.
    decode: (input) => readRows(input),
    declares: [CorruptDatabaseError],
    // Many rows may refer to the same value. Each has a view of it, not a copy.
    heapPerByte: 64 * 1024,
    seeds: () => [
      writtenDatabase({}),
      writtenDatabase({ empty: [], one: [[utf8("key"), utf8("value")]] }),
      writtenDatabase({
        many: Array.from(
          { length: 80 },
          (_, at) => [Uint8Array.of(at, 1, 2, 3), new Uint8Array(at)] as const,
        ),
        large: [[utf8("key"), new Uint8Array(2500)]],
      }),
    ],
    dictionary: [Uint8Array.of(1, 0, 0, 0), Uint8Array.of(2, 0), Uint8Array.of(255, 255)],
  }),
  fuzzTarget({
    name: "bbolt-lease",
    decode: decodeLeaseRow,
    declares: [CorruptDatabaseError],
    encode: encodeLeaseRow,
    seeds: () => [
      encodeLeaseRow({ id: 7n, ttlSeconds: 60n, remainingSeconds: 0n }),
      encodeLeaseRow({ id: -1n, ttlSeconds: 9_000_000_000n, remainingSeconds: 5n }),
    ],
  }),
];
