/**
 * The usual environment hides `Uint8Array` behind a constant, so its copies could not be counted.
 *
 * @jest-environment node
 */
import { ChunkPool, seededPrng, utf8, VirtualTime } from "@quorate/base";
import { MessageWriter } from "@quorate/grpc";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb, parseClusterName } from "@quorate/protocol";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import { STATE_COLUMNS, type StateBatch, type StateColumn } from "@quorate/state-machine";
import { NO_TRACER, SILENT_LOGGER } from "@quorate/telemetry";
import { newTokenProvider } from "@quorate/tokens";
import { ProcessExchange } from "@quorate/transport";
import type { SourceId } from "@quorate/watch";
import { encodeCommandBatch, encodeLeaderNotice, Subjects } from "@quorate/wire";
import { MemorySnapshotStorage, MemoryStateDisks } from "../../libs/storage/testing/memory-snapshot-storage";
import { MemoryNetwork } from "../../libs/transport/testing/memory-network";
import { WatchApi, type WatchApiDependencies } from "../../services/kv-gateway/src/api/watch/watch-api";
import { decodeCommittedEntry } from "../../services/raft-node/src/apply/committed-entries";
import { AppliedState } from "../../services/raft-node/src/disk/applied-state";
import type { NodeView } from "../../services/raft-node/src/messages/raft-messages";
import { FeedServer } from "../../services/raft-node/src/watch-feed/feed-server";
import { FeedSource } from "../../services/raft-node/src/watch-feed/feed-source";
import { RetainedHistory } from "../../services/raft-node/src/watch-feed/retained-history";
import { Fanout } from "../../services/watch-fanout/src/fanout";
import { countCopies } from "../harness/byte-copies";

// These tests count steps, not time. Lower a number when a step is gone. Raise none.

const KEY = utf8("key");
const term = 1 as Term;
const memberId = 1n as MemberId;

function valueOf(letter: string, bytes: number): Uint8Array {
  return utf8(letter.repeat(bytes));
}

function newState(): AppliedState {
  const storage = new MemorySnapshotStorage(new MemoryStateDisks<StateColumn>(STATE_COLUMNS), 0 as LogIndex);
  return new AppliedState({ storage });
}

/**
 * Encodes the next entry with a put.
 *
 * @returns A function that applies it.
 */
function putOf({ stateMachine }: AppliedState, value: Uint8Array) {
  const bytes = etcdserverpb.PutRequest.encode({ key: KEY, value }).finish();
  const index = (stateMachine.position.index + 1) as LogIndex;
  const entry = {
    index,
    term,
    type: "command",
    chain: 0,
    data: encodeCommandBatch([{ kind: "put", bytes }]),
  } as const;
  return (batch: StateBatch) => stateMachine.apply([decodeCommittedEntry(entry)], batch);
}

function put(state: AppliedState, value: Uint8Array) {
  const batch = state.store.batch();
  const result = putOf(state, value)(batch);
  batch.write({ sync: false });
  return result;
}

describe("a put in the applier", () => {
  // One copy of each value is for the cache.
  it.each([
    { what: "creates", bytes: 256, before: 0, copies: 3, rows: "latest event meta meta", written: 619 },
    {
      what: "updates",
      bytes: 256,
      before: 2,
      copies: 2,
      rows: "latest history event meta meta",
      written: 444,
    },
    { what: "creates", bytes: 10_000, before: 0, copies: 2, rows: "latest event meta meta", written: 10_119 },
    {
      what: "updates",
      bytes: 10_000,
      before: 2,
      copies: 2,
      rows: "latest history event meta meta",
      written: 10_188,
    },
  ])(
    "that $what $bytes bytes takes no more steps than before",
    ({ bytes, before, copies, rows, written }) => {
      const state = newState();
      state.stateMachine.storePosition(state.store.batch()); // marks the format
      for (let version = 0; version < before; version += 1) put(state, valueOf("o", bytes));
      const value = valueOf("v", bytes);
      const apply = putOf(state, value);
      const sizes: [column: string, bytes: number][] = [];
      const batch: StateBatch = {
        put: (column, key, row) => void sizes.push([column, key.length + row.length]),
        del: (column, key) => void sizes.push([column, key.length]),
      };
      expect({
        copies: countCopies(value, () => void apply(batch)),
        rows: sizes.map(([column]) => column).join(" "),
        written: sizes.reduce((sum, [, size]) => sum + size, 0),
      }).toEqual({ copies, rows, written });
    },
  );
});

/** The feed, the fan-out and the gateway's watches of one member, up to a client's HTTP/2 stream. */
function watchedMember() {
  const time = new VirtualTime();
  const shared = {
    ...{ clock: time, scheduler: time, prng: seededPrng(1), logger: SILENT_LOGGER, tracer: NO_TRACER },
    subjects: new Subjects(parseClusterName("c")),
  };
  const network = new MemoryNetwork({}, shared);
  const exchange = new ProcessExchange({ isOwn: () => true }, shared);
  const connect = () => network.connect("member", exchange);
  const state = newState();
  const reports = { tell: () => undefined };
  const feed = new FeedSource({ state, reports, retainedHistory: new RetainedHistory(time) });
  const { stateMachine } = state;
  const server = new FeedServer(
    { clusterId: 1n, memberId },
    {
      ...shared,
      transport: connect(),
      leaderLostAfterMs: () => 3000,
      applier: { tell: (message) => void (message.kind === "feed" && (feed.mode = message.mode)) },
      raft: reports,
      view: () =>
        ({
          raft: { term, leader: memberId },
          position: stateMachine.position,
          condition: stateMachine.condition,
        }) as NodeView,
    },
  );
  server.open();
  const tokens = newTokenProvider({ authToken: "simple", tokenTtlMs: 1000 }, time);
  void new Fanout(
    {
      cluster: "c",
      source: 7n as SourceId,
      windowBytesMax: 1 << 20,
      streamsMax: 1,
      historyChunkBytes: 1,
      eventSubjects: false,
    },
    { ...shared, transport: connect(), feedTransport: connect(), tokens },
  ).start();
  time.advance(10);
  connect().publish(
    shared.subjects.leader,
    encodeLeaderNotice({ sender: memberId, term, leader: memberId, member: undefined, leaderLostAfterMs: 0 }),
  );
  time.advance(10);

  const sent: Uint8Array[] = [];
  const http2 = { writable: true, on: () => undefined, write: (bytes: Uint8Array) => sent.push(bytes) > 0 };
  const writer = new MessageWriter(http2, { chunks: new ChunkPool(), drained: () => undefined });
  const limit = 1 << 20;
  const stream = new WatchApi(
    {
      gateway: 1n,
      watchProgressNotifyMs: limit,
      electionTimeoutMs: limit,
      fragmentBytes: limit,
      watchStreamWindowBytes: limit,
      watchStreamWatchersMax: 2,
      largeAnswerBytesMax: limit,
    },
    {
      ...shared,
      transport: connect(),
      tracker: { onLoss: () => undefined },
      answerAs: () => undefined,
      newestSeen: { ...stateMachine.position, record: () => undefined },
    } as unknown as WatchApiDependencies,
  ).open(
    { write: () => true, writeShared: (messages) => writer.writeShared(messages), fail: () => undefined },
    false,
  )!;

  return {
    watch(prevKv: boolean): void {
      const flags = { prevKv, progressNotify: false, fragment: false, noPut: false, noDelete: false };
      stream.receive({
        kind: "create",
        range: { key: KEY, rangeEnd: undefined },
        startRevision: 0 as Revision,
        watchId: 0n,
        ...flags,
      });
      time.advance(100);
    },
    /**
     * Puts `value`.
     *
     * @returns How often `counted` is copied afterwards, and whether the client gets it.
     */
    put(value: Uint8Array, counted = value) {
      const before = stateMachine.position;
      const result = put(state, value);
      sent.length = 0;
      const copies = countCopies(counted, () => {
        for (const report of feed.encodeBatch(before, result, term)) server.handleReport(report);
        time.advance(10);
        writer.flush();
      });
      return { copies, isSent: Buffer.concat(sent).includes(counted as Buffer) };
    },
  };
}

describe("an event on its way to a watcher", () => {
  // The feed batch, the stream's chunk, and the used part of that chunk.
  it.each([
    [256, 3],
    [10_000, 3],
    [100_000, 1],
  ])("with %d bytes is copied %d times", (bytes, copies) => {
    const member = watchedMember();
    member.watch(false);
    expect(member.put(valueOf("v", bytes))).toEqual({ copies, isSent: true });
  });

  it("has its previous value only once a watcher wants it", () => {
    const member = watchedMember();
    const [first, second] = [valueOf("a", 10_000), valueOf("b", 10_000)];
    member.watch(false);
    member.put(first);
    expect(member.put(second, first)).toEqual({ copies: 0, isSent: false });
    member.watch(true);
    expect(member.put(first, second).isSent).toBe(true);
  });
});
