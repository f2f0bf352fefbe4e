import { RAFT_DEFAULTS } from "@quorate/raft";
import { retainedBufferBytes } from "@quorate/testing";
import { APPLIER_CODECS } from "./applier-port";
import { type ChannelCodec, ChannelReceiver, ChannelSender, openThreadChannel } from "./thread-channel";
import { LOG_WRITER_CODECS } from "./log-writer-port";

/** Sends a message through a lane. `isCloned`: it was no record. */
function carry(codec: ChannelCodec<never>, message: unknown) {
  const { sending, receiving } = openThreadChannel();
  let [arrived, isCloned]: [unknown, boolean] = [undefined, false];
  const receiver = new ChannelReceiver(receiving, codec, ([one]) => (arrived = shown(one)));
  const pack = (one: never) => ((isCloned = true), codec.pack(one));
  new ChannelSender(sending, { ...codec, pack }).send([message as never]);
  receiver.close();
  return { arrived, isCloned };
}

/** Cloned values come from outside the test's context, so they are compared as plain data. */
function shown(value: unknown): unknown {
  if (ArrayBuffer.isView(value)) return Buffer.from(value as Uint8Array).toString("base64");
  if (Array.isArray(value)) return Array.from(value, shown);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, shown(inner)]));
}

const bytes = (length: number) => Uint8Array.from({ length }, (_, at) => at % 251);
const entries = (...sizes: number[]) =>
  sizes.map((size, at) => ({
    index: 2 ** 40 + at,
    term: 3 + at,
    type: ["command", "empty", "configuration"][at % 3],
    chain: 2 ** 32 - 1 - at,
    data: bytes(size),
  }));
const write = (fields: object) => ({
  kind: "write",
  id: 7,
  write: { restart: undefined, truncateFrom: undefined, hardState: undefined, entries: [], ...fields },
});
const condition = { storedBytes: 2 ** 35, alarms: [], isAuthEnabled: true, authVersion: 6 };
const applied = (fields: object) => ({
  kind: "applied",
  position: { index: 1, term: 2, revision: 3, compactRevision: -1, effectHash: 2 ** 32 - 5 },
  ...{ databaseBytes: 8, condition, leases: [], effectHashes: [9, 10], isSyncing: false },
  ...fields,
});
const span = { prevRevision: 6, revision: 7, compactRevision: -1, term: 2, authVersion: 4 };
const lease = { id: -(2n ** 63n), ttlSeconds: 9e9, sequence: 2 ** 53 - 1, remainingSeconds: 5 };
const responded = [
  { index: 4, answerAs: 2n ** 64n - 2n },
  { index: 5, answerAs: undefined, leavesUnread: true },
];
const responds = (size: number) => ({
  kind: "answers",
  responses: [{ index: 5, term: 2, bytes: bytes(size) }],
});
const [toLog, fromLog] = [LOG_WRITER_CODECS.messages, LOG_WRITER_CODECS.reports];
const [toApplier, fromApplier] = [APPLIER_CODECS.messages, APPLIER_CODECS.reports];

describe("messages between threads", () => {
  it.each<[string, unknown, unknown]>([
    ["a write", toLog, write({ entries: entries(0, 1, 8, 9) })],
    ["a vote", toLog, write({ hardState: { term: 2, vote: 2n ** 63n + 5n, commit: 4 }, truncateFrom: 3 })],
    ["a term without a vote", toLog, write({ hardState: { term: 0, vote: undefined, commit: 0 } })],
    ["a large write", toLog, write({ entries: entries(3, 2 ** 16, RAFT_DEFAULTS.applyBytesMax + 1, 0) })],
    ["a sync", fromLog, { kind: "persisted", id: 9 }],
    ["fetched entries", fromLog, { kind: "fetched", from: 4, entries: entries(5, 6) }],
    [
      "entries to apply",
      toApplier,
      { kind: "apply", raftTerm: 3, entries: entries(5, 70_000), awaited: responded },
    ],
    ["a read", toApplier, { kind: "read", id: 1, minIndex: 2, raftTerm: 3, request: bytes(4) }],
    ["a position", fromApplier, applied({})],
    [
      "a position before a sync",
      fromApplier,
      applied({ isSyncing: true, condition: { ...condition, isAuthEnabled: false, reliefRevision: 7 } }),
    ],
    ["answers", fromApplier, responds(3)],
    ["the answer of a read", fromApplier, { kind: "read-answer", id: 1, index: 2, bytes: bytes(3) }],
    ["events", fromApplier, { kind: "feed", span, batch: bytes(3), withoutPrevious: true }],
    [
      "traces",
      fromApplier,
      {
        kind: "feed",
        span,
        batch: bytes(3),
        withoutPrevious: true,
        traces: new Map([
          [7, "a"],
          [9, "b"],
        ]),
      },
    ],
    ["a feed without events", fromApplier, { kind: "feed", span, batch: undefined, withoutPrevious: false }],
  ])("carry %s as a record", (_, codec, message) => {
    expect(carry(codec as ChannelCodec<never>, message)).toEqual({
      arrived: shown(message),
      isCloned: false,
    });
  });

  it.each<[string, unknown, unknown]>([
    ["a restart of the log", toLog, write({ restart: { keepsEntries: true }, entries: entries(2) })],
    ["changed leases", fromApplier, applied({ leases: [{ kind: "revoked", id: 1n }] })],
    ["an alarm", fromApplier, applied({ condition: { ...condition, alarms: [{ type: "no-space" }] } })],
    ["new members", fromApplier, applied({ membership: { isBootstrapped: true } })],
    ["all leases", fromApplier, { kind: "lease-list", term: 1, leases: [lease] }],
  ])("clone %s", (_, codec, message) => {
    expect(carry(codec as ChannelCodec<never>, message)).toEqual({ arrived: shown(message), isCloned: true });
  });

  it("move a large response without copying it", () => {
    const message = responds(100_000);
    expect(carry(fromApplier as ChannelCodec<never>, message).arrived).toEqual(shown(responds(100_000)));
    expect(message.responses[0]!.bytes).toHaveLength(0);
  });
});

it("keeps no responses alive through the feed batches between them", () => {
  const { sending, receiving } = openThreadChannel();
  const batches: Uint8Array[] = [];
  const receiver = new ChannelReceiver(receiving, fromApplier, (reports) => {
    for (const report of reports) if (report.kind === "feed") batches.push(report.batch!);
  });
  const pair = [{ kind: "feed", span, batch: bytes(100), withoutPrevious: false }, responds(4000)];
  new ChannelSender(sending, fromApplier).send(Array.from({ length: 50 }, () => pair).flat() as never[]);
  receiver.close();
  expect(batches).toHaveLength(50);
  expect(retainedBufferBytes(batches)).toBeLessThanOrEqual(64 * 1024);
});
