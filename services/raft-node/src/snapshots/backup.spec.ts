import type { AuthCommand } from "@quorate/auth";
import { readUint64, seededPrng, utf8, VirtualTime } from "@quorate/base";
import { etcdserverpb, parseClusterName } from "@quorate/protocol";
import type { LogIndex, MemberId } from "@quorate/raft";
import { STATE_COLUMNS, type Command, type StateColumn } from "@quorate/state-machine";
import {
  MemorySnapshotStorage,
  MemoryStateDisks,
} from "../../../../libs/storage/testing/memory-snapshot-storage";
import { putRequest } from "../../../../libs/mvcc/testing/requests";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import {
  decodeCommandBatch,
  decodeSnapshotChunk,
  decodeSnapshotRows,
  encodeBackupRequest,
  encodeCommandBatch,
  Subjects,
  type SnapshotChunk,
} from "@quorate/wire";
import { AppliedState } from "../disk/applied-state";
import { SnapshotHandler } from "./snapshot-handler";
import type { ChunkOptions } from "./open-snapshot-views";
import { createBackupServer } from "./chunk-servers";

const MEMBER = 0xa1n as MemberId;

/** A member with a state, and a gateway that requests its chunks. */
function build(options: Partial<ChunkOptions> = {}) {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c"));
  const storage = new MemorySnapshotStorage(new MemoryStateDisks<StateColumn>(STATE_COLUMNS), 0 as LogIndex);
  const state = new AppliedState({ storage });
  const lane = new SnapshotHandler(
    { chunkBytesMax: 100, windowChunks: 8, ...options },
    {
      state,
      reports: {
        tell: (report) => {
          if (report.kind === "backup-chunk") server.respond(report.id, report.chunk);
        },
      },
      clock: time,
    },
  );
  const server = createBackupServer(MEMBER, {
    transport: network.connect("member"),
    subjects,
    clock: time,
    applier: { tell: (message) => lane.receive(message, () => undefined) },
  });
  server.open();
  const gateway = network.connect("gateway");
  const subject = subjects.node(MEMBER, "backup");
  const ask = (
    transfer: number,
    sequence: number,
    since = 0,
    sinceIndex?: number,
  ): SnapshotChunk | "gone" | undefined => {
    let response: SnapshotChunk | "gone" | undefined;
    gateway.request(
      subject,
      encodeBackupRequest({ kind: "read", transfer, sequence, since, sinceIndex }),
      { timeoutMs: 100 },
      (result) => {
        if (result.kind === "answer") response = decodeSnapshotChunk(Uint8Array.from(result.payload));
      },
    );
    time.advance(10);
    return response;
  };
  const close = (transfer: number): void => {
    gateway.publish(subject, encodeBackupRequest({ kind: "close", transfer }));
    time.advance(10);
  };
  return { time, state, ask, close };
}

function put(state: AppliedState, index: number, count: number): void {
  const bytes = (at: number): Uint8Array =>
    etcdserverpb.PutRequest.encode({ key: utf8(`k${at}`), value: utf8(`${index}`) }).finish();
  const commands = decodeCommandBatch(
    encodeCommandBatch(Array.from({ length: count }, (_, at) => ({ kind: "put", bytes: bytes(at) }))),
  );
  const batch = state.store.batch();
  state.stateMachine.apply([{ index, term: 1, commands }], batch);
  batch.write({ sync: false });
}

describe("a backup", () => {
  it("shares the memory for chunks with another one, and gets it back", () => {
    const { state, ask, close } = build({ chunkBytesMax: 2000, transferBytes: 8 * 2000 });
    put(state, 1, 300);
    const rowsIn = (sequence: number): number =>
      decodeSnapshotRows((ask(7, sequence) as SnapshotChunk).rows).flatMap(({ keys }) => keys).length;
    rowsIn(0);
    const alone = rowsIn(1);
    ask(8, 0, 1);
    expect(rowsIn(2) / alone).toBeCloseTo(0.5, 1);
    close(8);
    expect(rowsIn(3) / alone).toBeCloseTo(1, 1);
  });

  it.each([
    ["full", 0],
    ["incremental", 1],
  ])("has the users, but not the key of tokens: %s", (_kind, since) => {
    const { state, ask } = build();
    const requests: AuthCommand[] = [
      { action: "user-add", name: "root", passwordHash: "hash-of-root", noPassword: false },
      { action: "user-grant-role", name: "root", role: "root" },
      { action: "enable", tokenKey: "5ec2e7" },
    ];
    const batch = state.store.batch();
    const commands = requests.map((request) => ({ kind: "auth", request }) as const);
    state.stateMachine.apply([{ index: 1, term: 1, commands }], batch);
    batch.write({ sync: false });
    const chunks: SnapshotChunk[] = [];
    while (chunks.at(-1)?.summary === undefined) chunks.push(ask(7, chunks.length, since) as SnapshotChunk);
    const text = Buffer.concat(chunks.map(({ rows }) => rows)).toString("latin1");
    expect([text.includes("hash-of-root"), text.includes("5ec2e7")]).toEqual([true, false]);
    expect(state.stateMachine.auth.tokenKey).toBe("5ec2e7");
  });

  it("shows the state at one moment, and begins with the compact revision", () => {
    const { state, ask } = build();
    put(state, 1, 40);
    const first = ask(7, 0) as SnapshotChunk;
    expect(decodeSnapshotRows(first.rows)[0]?.column).toBe("meta");
    put(state, 2, 40);

    const columns = new Map<string, number>();
    let last = first;
    for (let sequence = 0; ; sequence += 1) {
      last = sequence === 0 ? first : (ask(7, sequence) as SnapshotChunk);
      for (const { column, keys } of decodeSnapshotRows(last.rows))
        columns.set(column, (columns.get(column) ?? 0) + keys.length);
      if (last.summary !== undefined) break;
    }
    expect([...columns.keys()]).toEqual(["meta", "lease", "latest", "history", "event"]);
    expect([columns.get("latest"), columns.get("history"), columns.get("event")]).toEqual([40, 0, 1]);
    expect(last.summary).toMatchObject({ index: 1, revision: 41 });
  });

  it("is limited to two at once, and a third one does not end them", () => {
    const { state, ask, close } = build();
    put(state, 1, 40);
    expect(ask(1, 0)).toMatchObject({ sequence: 0 });
    expect(ask(2, 0)).toMatchObject({ sequence: 0 });
    expect(ask(3, 0)).toBe("gone");
    expect(ask(1, 1)).toMatchObject({ sequence: 1 });
    close(2);
    expect(ask(3, 0)).toMatchObject({ sequence: 0 });
  });

  it("leaves room for incremental ones, which keep no full one out", () => {
    const { state, ask } = build();
    put(state, 1, 40);
    expect([ask(1, 0, 1), ask(2, 0), ask(3, 0), ask(4, 0, 1)]).toMatchObject(Array(4).fill({ sequence: 0 }));
  });

  it("is closed 30 s after the last request, and does not begin in its middle", () => {
    const { time, state, ask } = build();
    put(state, 1, 40);
    expect(ask(1, 0)).toMatchObject({ sequence: 0 });
    time.advance(20_000);
    expect(ask(1, 1)).toMatchObject({ sequence: 1 });
    time.advance(29_000);
    expect(ask(1, 2)).toMatchObject({ sequence: 2 });
    time.advance(31_000);
    expect(ask(1, 3)).toBe("gone");
    expect(ask(2, 1)).toBe("gone");
  });

  it("sends the same chunk again, and reports that there is none after the end", () => {
    const { state, ask } = build();
    put(state, 1, 0);
    const first = ask(1, 0);
    expect(ask(1, 0)).toEqual(first);
    expect(ask(1, 1)).toBe("gone");
  });

  it("has no keys of leases if it is incremental, and on request only the leases that have changed", () => {
    const { state, ask } = build();
    const grant = (id: number) => ({ kind: "lease-grant", request: { id: BigInt(id), ttlSeconds: 60 } });
    const attach = { kind: "put", request: { ...putRequest("k", "v"), lease: 1n } };
    for (const [at, commands] of [[grant(1), grant(2), attach], [grant(3)]].entries()) {
      const batch = state.store.batch();
      state.stateMachine.apply([{ index: at + 1, term: 1, commands: commands as Command[] }], batch);
      batch.write({ sync: false });
    }
    const leaseRows = (transfer: number, sinceIndex?: number): string[] => {
      const found: string[] = [];
      for (let sequence = 0, isLast = false; !isLast; sequence += 1) {
        const chunk = ask(transfer, sequence, 1, sinceIndex) as SnapshotChunk;
        for (const { column, keys } of decodeSnapshotRows(chunk.rows))
          if (column.includes("lease")) found.push(...keys.map((key) => `${column} ${key.at(-1)}`));
        isLast = chunk.summary !== undefined;
      }
      return found;
    };
    expect(leaseRows(1)).toEqual(["lease 1", "lease 2", "lease 3"]);
    expect(leaseRows(2, 1)).toEqual(["changed-leases 3"]);
  });

  it("holds only the position, the leases and the later events if it is incremental", () => {
    const { state, ask } = build();
    for (let index = 1; index <= 6; index += 1) put(state, index, 2);
    const rows: [string, number][] = [];
    for (let sequence = 0; ; sequence += 1) {
      // Each batch has two revisions. The first batch has 2 and 3, so 8 is the first revision of the fourth.
      const chunk = ask(9, sequence, 8) as SnapshotChunk;
      for (const { column, keys } of decodeSnapshotRows(chunk.rows))
        for (const key of keys) if (column !== "meta") rows.push([column, readUint64(key, 0)]);
      if (chunk.summary !== undefined) break;
    }
    expect(rows).toEqual([
      ["event", 8],
      ["event", 10],
      ["event", 12],
    ]);
  });
});
