import { createHash } from "node:crypto";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { concatBytes, systemClock, systemScheduler, utf8 } from "@quorate/base";
import { DatabaseReader, EtcdBucket, readFromMemory } from "@quorate/etcd-data";
import { etcdserverpb } from "@quorate/protocol";
import { decodeBackupRequest, encodeSnapshotGone, type BackupRequest } from "@quorate/wire";
import { putRequest } from "../../../../../libs/mvcc/testing/requests";
import { StateFixture } from "../../../../../libs/state-machine/testing/state-fixture";
import type { MemberId } from "../../routing/leader-view";
import { NodeQueries } from "../../routing/node-queries";
import type { RequestFailure } from "../../call/request-failure";
import type { StreamCall } from "../../call/stream-method";
import { memberId } from "../../../testing/routing-harness";
import { encodeTransferChunks } from "../../../testing/encoded-state";
import { testGateway } from "../../../testing/test-gateway";

const KEYS = 500;
/** The tests write real files, which may be slow. */
jest.setTimeout(30_000);

/** A gateway and a member with a state. */
function build(
  options: { readonly hasHome?: boolean; readonly responds?: (request: BackupRequest) => boolean } = {},
) {
  const spoolDirectory = mkdtempSync(join(tmpdir(), "quorate-spool-"));
  const home = options.hasHome === false ? {} : { homeMember: memberId(1) };
  const time = { clock: systemClock, scheduler: systemScheduler };
  const { gateway, network, subjects } = testGateway(time, {
    homeMember: undefined,
    ...home,
    spoolDirectory,
  });
  const state = new StateFixture();
  for (let index = 0; index < KEYS; index += 1)
    state.apply([
      state.entry({ kind: "put", request: putRequest(`key ${index}`, "value ".repeat(index % 40)) }),
    ]);
  const asked: { readonly member: MemberId; readonly request: BackupRequest }[] = [];
  const held = new Map<number, Uint8Array[]>();
  const serve = (member: MemberId): void => {
    const node = network.connect(`backups of ${member}`);
    node.subscribe(subjects.node(member, "backup"), ({ payload, reply }) => {
      const request = decodeBackupRequest(payload);
      asked.push({ member, request });
      if (request.kind === "close" || reply === undefined) return;
      const { transfer, sequence } = request;
      const chunks =
        held.get(transfer) ?? encodeTransferChunks(transfer, state.store, state.machine.position, 20);
      held.set(transfer, chunks);
      const isHeld = options.responds?.(request) ?? true;
      node.publish(reply, (isHeld ? chunks[sequence] : undefined) ?? encodeSnapshotGone(transfer, sequence));
    });
  };
  const stop = (): void => {
    gateway.close();
    rmSync(spoolDirectory, { recursive: true });
  };
  return { gateway, state, asked, serve, stop, spoolDirectory };
}

/** A client that calls Snapshot. With `slow` it reads one message at a time. */
function call(gateway: ReturnType<typeof build>["gateway"], slow = false) {
  const messages: etcdserverpb.SnapshotResponse[] = [];
  const started = Promise.withResolvers<undefined>();
  const ended = Promise.withResolvers<RequestFailure | undefined>();
  const stream: StreamCall = gateway.snapshots.snapshot(
    { timeoutMs: Infinity, requireLeader: false },
    {
      send: (response) => {
        messages.push(etcdserverpb.SnapshotResponse.decode(response));
        started.resolve(undefined);
        if (slow) setImmediate(() => stream.drained());
        return !slow;
      },
      sendShared: () => true,
      pause: () => undefined,
      resume: () => undefined,
      end: (failure) => ended.resolve(failure),
    },
  );
  stream.receive(etcdserverpb.SnapshotRequest.encode({}).finish());
  return { messages, stream, started: started.promise, ended: ended.promise };
}

describe("Maintenance.Snapshot", () => {
  it.each([false, true])(
    "sends a database in messages of 32 KiB, and its digest (slow client: %s)",
    async (slow) => {
      const { gateway, serve, asked, stop } = build();
      serve(memberId(1));
      const { messages, ended } = call(gateway, slow);
      expect(await ended).toBeUndefined();

      const database = concatBytes(messages.slice(0, -1).map(({ blob }) => blob));
      expect(Buffer.from(messages.at(-1)!.blob)).toEqual(createHash("sha256").update(database).digest());
      expect(messages.every(({ blob }) => blob.length <= 32 * 1024)).toBe(true);
      let left = database.length;
      for (const { blob, remainingBytes, version } of messages.slice(0, -1)) {
        left -= blob.length;
        expect([Number(remainingBytes), version]).toEqual([left, "3.5.0"]);
      }
      expect(Number(messages.at(-1)!.remainingBytes)).toBe(0);
      const reader = new DatabaseReader({ readAt: readFromMemory(database) });
      expect([...reader.bucket(EtcdBucket.KEY)!.rows()]).toHaveLength(KEYS);
      while (asked.at(-1)?.request.kind !== "close") await new Promise(setImmediate);
      stop();
    },
  );

  it("converts two snapshots one after the other, and sends both", async () => {
    const { gateway, serve, asked, stop } = build();
    serve(memberId(1));
    expect(await Promise.all([call(gateway).ended, call(gateway).ended])).toEqual([undefined, undefined]);
    const transfers = asked
      .filter(({ request }) => request.kind === "read")
      .map(({ request }) => request.transfer);
    expect(transfers.filter((transfer, at) => transfer !== transfers[at - 1])).toHaveLength(2);
    stop();
  });

  it("fails without a digest if the member no longer holds its state", async () => {
    const { gateway, serve, stop } = build({
      responds: (request) => request.kind === "read" && request.sequence < 3,
    });
    serve(memberId(1));
    const { messages, ended } = call(gateway);
    expect(await ended).toMatchObject({ code: "member-unreachable" });
    expect(messages).toEqual([]);
    stop();
  });

  it("reads no member that lags unless the cluster has lost its leader, but waits for it", async () => {
    const { gateway, serve, asked, stop } = build();
    serve(memberId(1));
    const readBefore: number[] = [];
    const confirm = jest
      .spyOn(NodeQueries.prototype, "readBarrier")
      .mockImplementation((_member, _ms, done) => done(readBefore.push(asked.length) === 2));
    expect(await call(gateway).ended).toBeUndefined();
    confirm.mockRestore();
    expect(readBefore).toEqual([0, 0]);
    stop();
  });

  it("asks another member if one has too many backups running", async () => {
    const { gateway, serve, asked, stop } = build({
      hasHome: false,
      responds: () => asked.at(-1)!.member !== asked[0]!.member,
    });
    for (const id of [1, 2, 3]) serve(memberId(id));
    while (gateway.directory.voters.length < 3) await new Promise(setImmediate);
    expect(await call(gateway).ended).toBeUndefined();
    expect(new Set(asked.map(({ member }) => member)).size).toBe(2);
    stop();
  });

  it("is refused if all members or the gateway are busy", async () => {
    const { gateway, serve, stop } = build({ responds: () => false });
    serve(memberId(1));
    expect(await call(gateway).ended).toMatchObject({ code: "too-many-requests" });
    const running = [call(gateway), call(gateway), call(gateway)];
    expect(await running[2]!.ended).toMatchObject({ code: "too-many-requests" });
    await Promise.all(running.map(({ ended }) => ended));
    stop();
  });

  it("frees everything when the client leaves", async () => {
    const { gateway, serve, asked, spoolDirectory, stop } = build();
    serve(memberId(1));
    for (let round = 0; round < 3; round += 1) {
      const { stream, started } = call(gateway, true);
      await started;
      stream.cancel();
    }
    expect(readdirSync(spoolDirectory)).toEqual([]);
    expect(await call(gateway).ended).toBeUndefined();
    const closed = (): number => asked.filter(({ request }) => request.kind === "close").length;
    while (closed() < 4) await new Promise(setImmediate);
    stop();
  });

  it("ends with the gateway", async () => {
    const { gateway, serve, stop } = build();
    serve(memberId(1));
    const { ended, started } = call(gateway, true);
    await started;
    gateway.close();
    expect(await ended).toMatchObject({ code: "stopped" });
    stop();
  });

  it("reports that the disk is full", async () => {
    const { gateway, serve, spoolDirectory } = build();
    serve(memberId(1));
    rmSync(spoolDirectory, { recursive: true });
    // A file has the path of the directory.
    writeFileSync(spoolDirectory, utf8("x"));
    expect(await call(gateway).ended).toMatchObject({ code: "internal" });
    gateway.close();
    rmSync(spoolDirectory);
  });
});
