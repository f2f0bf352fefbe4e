import { etcdserverpb } from "@quorate/protocol";
import { EtcdClient } from "../../harness/etcd-client";
import { EtcdServer } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { whereEtcdIsInstalled } from "./etcd-installed";
import { command, etcdctl } from "./etcdctl-script";
import { subjectOver, type Outcome, type Plain } from "./outcome";
import type { KvRequest } from "./request-generator";

const { ACTIVATE, DEACTIVATE } = etcdserverpb.AlarmRequest.AlarmAction;
const { NONE, NOSPACE, CORRUPT } = etcdserverpb.AlarmType;
const QUOTA_BYTES = 16 * 1024 * 1024;

const key = Buffer.from("alarms/key");
const other = Buffer.from("alarms/other");
const put: KvRequest = { method: "put", request: { key, value: Buffer.from("v") } };
const putOther = { requestPut: { key: other, value: Buffer.from("v") } };
const deleteOther = { requestDeleteRange: { key: other } };

function alarm(request: etcdserverpb.AlarmRequest.$Properties): KvRequest {
  return { method: "alarm", request };
}

/** The requests that each alarm refuses and allows. Both servers get them in this order. */
const REQUESTS: readonly KvRequest[] = [
  { method: "put", request: { key: other } },
  { method: "range", request: { key } },
  { method: "txn", request: { success: [deleteOther], failure: [deleteOther] } },
  { method: "txn", request: { success: [putOther] } },
  { method: "txn", request: { success: [deleteOther], failure: [putOther] } },
  { method: "txn", request: { success: [{ requestRange: { key } }] } },
  { method: "txn", request: {} },
  { method: "put", request: { key, ignoreLease: true, lease: 4 } },
  { method: "put", request: { key, lease: 4711 } },
  { method: "leaseGrant", request: { ID: 70, TTL: 600 } },
  { method: "leaseGrant", request: { ID: 71, TTL: 600 } },
  { method: "leaseRevoke", request: { ID: 4711 } },
  { method: "leaseRevoke", request: { ID: 70 } },
  { method: "deleteRange", request: { key } },
  { method: "compact", request: { revision: 2 } },
  { method: "compact", request: { revision: 1 } },
  alarm({}),
  alarm({ alarm: NOSPACE }),
  alarm({ alarm: CORRUPT }),
];

/** Before 3.5 etcd answers Alarm without a header. It lists alarms in the random order of a Go map. */
function alarmsAlone(outcome: Outcome): Outcome {
  if (outcome.kind === "error") return outcome;
  const { alarms = [] } = outcome.body as { readonly alarms?: readonly Plain[] };
  const sorted = alarms.map((entry) => JSON.stringify(entry)).sort();
  return { kind: "answer", revision: 0, body: sorted };
}

whereEtcdIsInstalled("alarms and the quota of etcd and Quorate", () => {
  let etcd: EtcdServer;
  let quorate: QuorateCluster;
  let clients: readonly [EtcdClient, EtcdClient];

  beforeAll(async () => {
    const quota = ["--quota-backend-bytes", `${QUOTA_BYTES}`];
    [etcd, quorate] = await Promise.all([
      EtcdServer.start(1, quota),
      QuorateCluster.start({ members: 1, flags: [...quota, "--alarm-clear", "manual"] }),
    ]);
    clients = [new EtcdClient({ address: etcd.address }), new EtcdClient({ address: quorate.address() })];
    // Quorate writes a probe key when it starts. Without the same write in etcd the revisions would differ.
    const { header } = await clients[1].range({ key });
    for (let at = 2; at <= Number(header?.revision ?? 0); at += 1)
      await clients[0].put({ key: Buffer.from("harness/probe") });
  }, 60_000);

  afterAll(async () => {
    for (const client of clients ?? []) client.close();
    await Promise.all([etcd?.[Symbol.asyncDispose](), quorate?.[Symbol.asyncDispose]()]);
  }, 30_000);

  async function send(request: KvRequest): Promise<readonly Outcome[]> {
    const outcomes = [await subjectOver(clients[0])(request), await subjectOver(clients[1])(request)];
    return request.method === "alarm" ? outcomes.map(alarmsAlone) : outcomes;
  }

  async function expectSame(requests: readonly KvRequest[]): Promise<void> {
    for (const request of requests) {
      const [expected, actual] = await send(request);
      expect({ request, outcome: actual }).toEqual({ request, outcome: expected });
    }
  }

  /** Replaces the ids of members, which always differ. */
  async function print(...args: readonly string[]): Promise<readonly unknown[]> {
    const printed = await Promise.all(
      [etcd.address, quorate.address()].map((address) => etcdctl(address, command(...args))),
    );
    return printed.map((result) => ({
      ...result,
      stdout: result.stdout.replace(/memberID:\d+/g, "memberID:ID"),
    }));
  }

  it("are activated, listed and deactivated alike", async () => {
    await expectSame([
      alarm({}),
      alarm({ action: ACTIVATE, alarm: NOSPACE, memberID: 5 }),
      alarm({ action: ACTIVATE, alarm: NOSPACE, memberID: 5 }),
      alarm({ alarm: NONE, memberID: 6 }),
      alarm({ alarm: CORRUPT }),
      alarm({ action: DEACTIVATE, alarm: NOSPACE, memberID: 6 }),
      alarm({ action: DEACTIVATE, alarm: CORRUPT, memberID: 5 }),
      alarm({ action: DEACTIVATE, alarm: NOSPACE, memberID: 0 }),
      alarm({ action: DEACTIVATE, alarm: NONE, memberID: 5 }),
      alarm({}),
      alarm({ action: DEACTIVATE, alarm: NOSPACE, memberID: 5 }),
      alarm({}),
    ]);
  }, 30_000);

  it.each([
    ["NOSPACE", NOSPACE],
    ["CORRUPT", CORRUPT],
  ] as const)(
    "refuse the same requests while %s is active",
    async (_name, type) => {
      const memberID = 5;
      await expectSame([put, { method: "leaseGrant", request: { ID: 70, TTL: 600 } }]);
      await expectSame([alarm({ action: ACTIVATE, alarm: type, memberID }), put, ...REQUESTS]);
      await expectSame([alarm({ action: DEACTIVATE, alarm: type, memberID }), put]);
    },
    30_000,
  );

  it("differ in puts of nested transactions, which etcd lets pass", async () => {
    const nested: KvRequest = {
      method: "txn",
      request: { success: [{ requestTxn: { success: [putOther] } }] },
    };
    await expectSame([alarm({ action: ACTIVATE, alarm: NOSPACE, memberID: 5 })]);
    const [etcdOutcome, quorateOutcome] = await send(nested);
    expect(etcdOutcome).toMatchObject({ kind: "answer" });
    expect(quorateOutcome).toEqual({
      kind: "error",
      code: 8,
      text: "etcdserver: mvcc: database space exceeded",
    });
    await expectSame([alarm({ action: DEACTIVATE, alarm: NOSPACE, memberID: 5 })]);
  }, 30_000);

  // With several members etcd stops all of them for one CORRUPT alarm. In Quorate the healthy majority
  // continues: tests/e2e/corruption/corruption.spec.ts.
  it("refuse the same requests while CORRUPT names the only member", async () => {
    const members = await Promise.all(
      clients.map(async (client) => (await client.memberList()).members![0]!.ID!),
    );
    const [etcdOutcome, quorateOutcome] = await Promise.all(
      clients.map(async (client, at) => {
        await subjectOver(client)(alarm({ action: ACTIVATE, alarm: CORRUPT, memberID: members[at]! }));
        const outcome = await subjectOver(client)(put);
        await subjectOver(client)(alarm({ action: DEACTIVATE, alarm: CORRUPT, memberID: members[at]! }));
        return outcome;
      }),
    );
    expect(quorateOutcome).toEqual(etcdOutcome);
    expect(quorateOutcome).toMatchObject({ kind: "error", code: 15 });
  }, 30_000);

  it("refuse writes to a full store with the same error, and alarm and disarm alike", async () => {
    const value = Buffer.alloc(1024 * 1024);
    const refusals: string[] = [];
    for (const client of clients) {
      for (let count = 0; refusals.length < 1 + clients.indexOf(client); count += 1) {
        expect(count).toBeLessThan(40);
        await client
          .put({ key: Buffer.from(`fill/${count}`), value })
          .catch((error: unknown) => refusals.push(String(error)));
      }
    }
    expect(refusals[1]).toBe(refusals[0]);
    expect(refusals[0]).toMatch(/8 etcdserver: mvcc: database space exceeded/);
    await eventually("both to be alarmed", { withinMs: 5000 }, async () => {
      const responses = await send(alarm({}));
      return responses.every(
        (response) => response.kind === "answer" && JSON.stringify(response.body).includes("alarm"),
      );
    });

    for (const args of [
      ["alarm", "list"],
      ["put", "alarms/key", "v"],
      ["endpoint", "health"],
      ["del", "fill/0"], // the number differs, because each server counts the bytes of its own format
      ["put", "alarms/key", "v"],
      ["alarm", "disarm"],
      ["alarm", "list"],
    ]) {
      const [expected, actual] = await print(...args);
      expect({ args, ...(actual as object) }).toEqual({ args, ...(expected as object) });
      if (args[0] === "endpoint") await expectSameErrors();
    }
  }, 60_000);

  async function expectSameErrors(): Promise<void> {
    const [expected, actual] = await Promise.all(
      clients.map(async (client) => (await client.status()).errors),
    );
    const anonymous = (errors: readonly string[] | undefined): unknown =>
      errors?.map((text) => text.replace(/memberID:\d+/, "memberID:ID"));
    expect(anonymous(actual)).toEqual(anonymous(expected));
    expect(actual).toHaveLength(1);
  }
});
