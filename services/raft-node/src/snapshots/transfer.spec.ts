import { seededPrng, utf8, VirtualTime } from "@quorate/base";
import { etcdserverpb, parseClusterName } from "@quorate/protocol";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import { STATE_COLUMNS, type StateColumn } from "@quorate/state-machine";
import {
  MemorySnapshotStorage,
  MemoryStateDisks,
} from "../../../../libs/storage/testing/memory-snapshot-storage";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { SILENT_LOGGER } from "@quorate/telemetry";
import {
  decodeSnapshotChunk,
  encodeSnapshotChunk,
  Subjects,
  decodeCommandBatch,
  encodeCommandBatch,
} from "@quorate/wire";
import { AppliedState } from "../disk/applied-state";
import { SnapshotFetcher } from "./snapshot-fetcher";
import { SnapshotHandler } from "./snapshot-handler";
import type { SnapshotMessage, SnapshotReport } from "../messages/snapshot-messages";
import { createSnapshotServer } from "./chunk-servers";

const [SENDER, RECEIVER] = [0xa1n as MemberId, 0xa2n as MemberId];
const CLUSTER = 0xc1n;
const TRANSFER = 7;
/** Small, so that every size around it can be tried. */
const CHUNK_BYTES_MAX = 100;

/** Two members with a network between them. The receiver is told of a snapshot at `index`. */
function build(options: { readonly rows: number; readonly tamper?: (chunk: Uint8Array) => Uint8Array }) {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c"));
  const lane = (name: string, reports: (report: SnapshotReport) => void) => {
    const storage = new MemorySnapshotStorage(
      new MemoryStateDisks<StateColumn>(STATE_COLUMNS),
      0 as LogIndex,
    );
    const state = new AppliedState({ storage });
    const snapshots = new SnapshotHandler(
      { chunkBytesMax: CHUNK_BYTES_MAX, windowChunks: 8 },
      { state, reports: { tell: reports }, clock: time },
    );
    const tell = (message: SnapshotMessage): void => snapshots.receive(message, () => undefined);
    return { state, tell, transport: network.connect(name) };
  };

  const sent: SnapshotReport[] = [];
  const sender = lane("sender", (report) => {
    sent.push(report);
    if (report.kind !== "snapshot-chunk") return;
    const { chunk } = report;
    server.respond(report.id, chunk && options.tamper ? options.tamper(chunk) : chunk);
  });
  const identity = { clusterId: CLUSTER };
  const server = createSnapshotServer(
    { ...identity, memberId: SENDER },
    { transport: sender.transport, subjects, applier: { tell: sender.tell }, clock: time },
  );
  server.open();

  const outcomes: string[] = [];
  const receiver = lane("receiver", (report) => {
    if (
      report.kind === "snapshot-written" ||
      report.kind === "snapshot-staged" ||
      report.kind === "snapshot-rejected"
    )
      fetcher.handleReport(report);
  });
  const fetcher = new SnapshotFetcher(
    {
      clusterId: CLUSTER,
      memberId: RECEIVER,
      windowChunks: 8,
      bytesPerSecondMax: 100_000,
      responseTimeoutMs: 200,
      giveUpMs: 3000,
    },
    {
      transport: receiver.transport,
      subjects,
      clock: time,
      logger: SILENT_LOGGER,
      applier: { tell: receiver.tell },
      raft: { tell: ({ kind }) => outcomes.push(kind) },
    },
  );
  put(sender.state, 1, options.rows);
  const fetchOffered = (): void => {
    const { index, term } = sender.state.stateMachine.position;
    const configuration = { incoming: [SENDER, RECEIVER], outgoing: [], learners: [] };
    const snapshot = { index: index as LogIndex, term: term as Term, chain: 5, configuration };
    fetcher.fetch({ kind: "fetch-snapshot", from: SENDER, transfer: TRANSFER, snapshot });
  };
  const fetch = (): void => {
    sender.tell({ kind: "snapshot-open", to: RECEIVER, transfer: TRANSFER });
    fetchOffered();
  };
  return { time, network, sender, receiver, fetcher, fetch, fetchOffered, outcomes, sent };
}

function put(state: AppliedState, index: number, count: number): void {
  const requests = Array.from({ length: count }, (_, at) => ({
    key: utf8(`k${at}`),
    value: utf8(`${index} ${"v".repeat(at % 50)}`),
  }));
  putAll(state, index, requests);
}

function putAll(
  state: AppliedState,
  index: number,
  requests: readonly etcdserverpb.PutRequest.$Properties[],
): void {
  const commands = decodeCommandBatch(
    encodeCommandBatch(
      requests.map((request) => ({ kind: "put", bytes: etcdserverpb.PutRequest.encode(request).finish() })),
    ),
  );
  const batch = state.store.batch();
  state.stateMachine.apply([{ index, term: 1, commands }], batch);
  batch.write({ sync: false });
}

function found(state: AppliedState, index: number, members: readonly MemberId[]): void {
  const change = {
    kind: "found",
    clusterId: CLUSTER,
    members: members.map((id) => ({ id, name: "", peerUrls: [], clientUrls: [] })),
  } as const;
  const batch = state.store.batch();
  const commands = [{ kind: "membership", request: { changeId: 0n, change } }] as const;
  state.stateMachine.apply([{ index, term: 1, commands }], batch);
  batch.write({ sync: false });
}

function rowsOf(state: AppliedState): string[] {
  return STATE_COLUMNS.flatMap((column) => {
    using rows = state.store.scan(column, new Uint8Array(0), undefined);
    const found: string[] = [];
    for (let row = rows.next(); row !== undefined; row = rows.next())
      found.push(
        `${column} ${Buffer.from(row.key).toString("hex")} ${Buffer.from(row.value).toString("hex")}`,
      );
    return found;
  });
}

describe("a snapshot on its way", () => {
  it("has the rows of one moment, although the state changes meanwhile", () => {
    const { time, sender, receiver, fetch, outcomes } = build({ rows: 200 });
    const before = rowsOf(sender.state);
    fetch();
    time.advance(50);
    put(sender.state, 2, 100);
    expect(outcomes).toEqual([]);
    time.advance(5000);
    expect(outcomes).toEqual(["snapshot-staged"]);
    receiver.tell({ kind: "snapshot-install", index: 1 as LogIndex });
    expect(rowsOf(receiver.state)).toEqual(before);
    expect(receiver.state.stateMachine.position).toMatchObject({ index: 1, revision: 201 });
  });

  it("is asked for chunk by chunk after its first window, so the sender can write in between", () => {
    const sentAt: number[] = [];
    const { time, fetch, outcomes } = build({
      rows: 200,
      tamper: (chunk) => {
        sentAt.push(time.now());
        return chunk;
      },
    });
    fetch();
    time.advance(5000);
    expect(outcomes).toEqual(["snapshot-staged"]);
    const gaps = sentAt.slice(9).map((at, before) => at - sentAt[before + 8]!);
    expect(gaps.sort((a, b) => a - b)[gaps.length >> 1]).toBeGreaterThan(1);
  });

  it.each([
    ["keys", 1, 0],
    ["values", 0, 1],
    ["keys and values", 0.5, 0.5],
  ])("transfers %s of every size around that of a chunk", (_what, ofKey, ofValue) => {
    const { time, sender, receiver, fetch, outcomes } = build({ rows: 1 });
    const requests = Array.from({ length: 2 * CHUNK_BYTES_MAX }, (_, size) => {
      const key = new Uint8Array(2 + Math.floor(size * ofKey)).fill(size);
      return { key, value: new Uint8Array(Math.ceil(size * ofValue)).fill(size) };
    });
    putAll(sender.state, 2, requests);
    fetch();
    time.advance(60_000);
    expect(outcomes).toEqual(["snapshot-staged"]);
    receiver.tell({ kind: "snapshot-install", index: 2 as LogIndex });
    expect(rowsOf(receiver.state)).toEqual(rowsOf(sender.state));
  });

  it("transfers large values in parts, also with losses", () => {
    const { time, network, sender, receiver, fetch, outcomes, sent } = build({ rows: 1 });
    network.faults.setEverywhere({ delayMs: { min: 200, max: 200 }, lossChance: 0.05, duplicateChance: 0.1 });
    putAll(
      sender.state,
      2,
      [1, 2, 3].map((at) => ({ key: utf8(`large${at}`), value: Buffer.alloc(300_000, `value ${at},`) })),
    );
    fetch();
    time.advance(25_000);
    expect(outcomes).toEqual(["snapshot-staged"]);
    receiver.tell({ kind: "snapshot-install", index: 2 as LogIndex });
    expect(rowsOf(receiver.state)).toEqual(rowsOf(sender.state));
    expect(
      sent.filter(
        (report) =>
          report.kind === "snapshot-chunk" && report.chunk !== undefined && report.chunk.length > 300_000,
      ),
    ).toEqual([]);
  });

  it("goes on after the last received chunk, after losses, disorder and a lost connection", () => {
    const { time, network, sender, receiver, fetch, outcomes, sent } = build({ rows: 300 });
    network.faults.setEverywhere({
      delayMs: { min: 0, max: 5 },
      lossChance: 0.2,
      duplicateChance: 0.2,
      reorderChance: 0.2,
      reorderMs: 50,
    });
    fetch();
    time.advance(300);
    network.disconnect("receiver");
    time.advance(1000);
    network.reconnect("receiver");
    time.advance(60_000);
    expect(outcomes).toEqual(["snapshot-staged"]);
    receiver.tell({ kind: "snapshot-install", index: 1 as LogIndex });
    expect(rowsOf(receiver.state)).toEqual(rowsOf(sender.state));
    const chunks = new Set(
      sent.flatMap((report) => (report.kind === "snapshot-chunk" ? [report.chunk] : [])),
    );
    expect(sent.length).toBeLessThan(chunks.size * 3);
  });

  it("keeps to its speed limit", () => {
    const { time, sender, fetch, outcomes } = build({ rows: 2000 });
    const bytes = rowsOf(sender.state).join("").length / 2;
    fetch();
    time.advance((bytes / 100_000) * 1000 * 0.5);
    expect(outcomes).toEqual([]);
    time.advance(60_000);
    expect(outcomes).toEqual(["snapshot-staged"]);
  });

  it.each<[string, (chunk: Uint8Array) => Uint8Array]>([
    ["a changed row", (chunk) => changed(chunk, (rows) => void (rows[rows.length - 1]! ^= 1))],
    ["a changed value of which nothing else tells", (chunk) => changed(chunk, changeValue)],
    ["a chunk that is cut", (chunk) => chunk.subarray(0, chunk.length - 3)],
    ["another effect hash", (chunk) => withSummary(chunk, { effectHash: 1 })],
    ["another count of rows", (chunk) => withSummary(chunk, { rows: 1 })],
  ])("is given up for %s", (_what, tamper) => {
    const { time, receiver, fetch, outcomes } = build({ rows: 100, tamper });
    fetch();
    time.advance(10_000);
    expect(outcomes).toEqual(["snapshot-failed"]);
    expect(rowsOf(receiver.state)).toEqual([]);
  });

  it("is given up if its rows hold other members than the leader has announced", () => {
    const { time, sender, fetch, outcomes } = build({ rows: 10 });
    found(sender.state, 2, [SENDER]);
    fetch();
    time.advance(10_000);
    expect(outcomes).toEqual(["snapshot-failed"]);
  });

  it("is given up when its sender has closed it, or does not answer for long", () => {
    const { time, network, sender, fetch, outcomes } = build({ rows: 500 });
    fetch();
    sender.tell({ kind: "snapshot-close", to: RECEIVER, transfer: TRANSFER });
    time.advance(1000);
    expect(outcomes).toEqual(["snapshot-failed"]);
    fetch();
    network.faults.cut("sender", "receiver");
    time.advance(10_000);
    expect(outcomes).toEqual(["snapshot-failed", "snapshot-failed"]);
  });

  it("is closed by its sender if the receiver begins again, and the first chunk is no longer kept", () => {
    const { time, network, fetch, fetchOffered, outcomes, sent } = build({ rows: 2000 });
    fetch();
    time.advance(100);
    network.disconnect("receiver");
    time.advance(5000);
    network.reconnect("receiver");
    expect(outcomes).toEqual(["snapshot-failed"]);

    fetchOffered();
    time.advance(100);

    expect(outcomes).toEqual(["snapshot-failed", "snapshot-failed"]);
    expect(sent).toContainEqual({ kind: "snapshot-closed", to: RECEIVER, transfer: TRANSFER });
  });

  it("waits until its sender has a free view, without closing that of another receiver", () => {
    const { sender, sent } = build({ rows: 10 });
    const others = [0xa3n, 0xa4n] as MemberId[];
    others.forEach((to, at) => sender.tell({ kind: "snapshot-open", to, transfer: at }));
    sent.splice(0);
    sender.tell({ kind: "snapshot-open", to: RECEIVER, transfer: TRANSFER });
    expect(sent).toEqual([{ kind: "snapshot-closed", to: RECEIVER, transfer: TRANSFER }]);
    sender.tell({ kind: "snapshot-close", to: others[0]!, transfer: 0 });
    sender.tell({ kind: "snapshot-open", to: RECEIVER, transfer: TRANSFER + 1 });
    expect(sent.map(({ kind }) => kind)).toEqual(["snapshot-closed", "snapshot-opened"]);
  });

  it("is closed by its sender when it is no longer read", () => {
    const { time, sender, sent } = build({ rows: 10 });
    sender.tell({ kind: "snapshot-open", to: RECEIVER, transfer: TRANSFER });
    time.advance(60_000);
    expect(sent.map(({ kind }) => kind)).toEqual(["snapshot-opened", "snapshot-closed"]);
  });
});

function changed(bytes: Uint8Array, change: (rows: Uint8Array) => void): Uint8Array {
  const chunk = decodeSnapshotChunk(bytes);
  if (chunk === "gone") return bytes;
  const rows = Uint8Array.from(chunk.rows);
  change(rows);
  return encodeSnapshotChunk({ ...chunk, rows });
}

/**
 * Changes a letter of a user's value. The receiver reads the rows about the state itself, but none of these.
 */
function changeValue(rows: Uint8Array): void {
  const at = Buffer.from(rows).indexOf("vvvv");
  if (at !== -1) rows[at]! ^= 1;
}

function withSummary(bytes: Uint8Array, change: object): Uint8Array {
  const chunk = decodeSnapshotChunk(bytes);
  if (chunk === "gone" || chunk.summary === undefined) return bytes;
  return encodeSnapshotChunk({ ...chunk, summary: { ...chunk.summary, ...change } });
}
