import { claimObject, openWitnessStore, readNotes, type WitnessStore } from "@quorate/witness";

import { useAwsEnvironment } from "../../libs/backup/testing/aws-environment";
import { startMockS3, type MockS3, type S3Quirks } from "../../libs/witness/testing/mock-s3";
import {
  describeWitnessStore,
  NEVER_ABORTED,
  testAsVoters,
} from "../../libs/witness/testing/witness-store.contract";
import { S3_CREDENTIALS } from "../harness/object-storage";

useAwsEnvironment(S3_CREDENTIALS);

const R2: S3Quirks = { writeIntervalMs: 1000 };
const CEPH: S3Quirks = { quoted: "refused" };

const opened = new AsyncDisposableStack();
afterAll(() => opened.disposeAsync());

async function start(quirks: S3Quirks): Promise<{ server: MockS3; one: WitnessStore; other: WitnessStore }> {
  const server = opened.use(await startMockS3(quirks));
  const open = async (): Promise<WitnessStore> => opened.use(await openWitnessStore(server.address));
  return { server, one: await open(), other: await open() };
}

describeWitnessStore("a bucket that wants ETags unquoted", async () => {
  const { one, other } = await start(CEPH);
  return [one, other];
});

describe("a witness in a bucket", () => {
  it("remembers that the server wants ETags unquoted", async () => {
    const { server, one } = await start(CEPH);
    for (const name of ["first", "second"]) {
      await one.create(name, NEVER_ABORTED);
      expect(await claimObject(one, name, [1n], NEVER_ABORTED)).toEqual({ kind: "claimed", half: [1n] });
    }
    expect(server.requestLog.filter((response) => response === "PUT 412")).toHaveLength(1);
  });

  it("sends no unquoted ETag after a rightful refusal, because the server might ignore it", async () => {
    const { one, other } = await start({ unquoted: "ignored" });
    await one.create("object", NEVER_ABORTED);
    const open = await other.read("object", NEVER_ABORTED);
    await claimObject(one, "object", [1n], NEVER_ABORTED);
    expect(await claimObject(other, "object", [2n], NEVER_ABORTED, open)).toMatchObject({ half: [1n] });
  });

  it("makes the requests that the manual counts", async () => {
    const { server, one } = await start({});
    await one.create("object", NEVER_ABORTED);
    await one.writeNote("object", 2n, "text", NEVER_ABORTED);
    server.requestLog.length = 0;
    await one.writeNote("object", 1n, "text", NEVER_ABORTED);
    expect(server.requestLog.splice(0)).toEqual(["PUT 200", "GET 200"]);
    await Promise.all([one.read("object", NEVER_ABORTED), readNotes(one, "object", [1n, 2n], NEVER_ABORTED)]);
    expect(server.requestLog).toEqual(Array(4).fill("GET 200"));
  });

  it.concurrent("passes the test of a store with four voters although it is throttled", async () => {
    const { server, one, other } = await start(R2);
    await using third = await openWitnessStore(server.address);
    await using fourth = await openWitnessStore(server.address);
    await testAsVoters(one, other, third, fourth);
    expect(server.requestLog).toContain("PUT 429");
    expect([...server.keys.keys()]).toEqual([]);
  });

  it.concurrent.each<[string, S3Quirks]>([
    ["wants ETags unquoted, and then ignores them", { ...CEPH, unquoted: "ignored" }],
    ["throttles writes, and ignores their ETags", { ...R2, quoted: "ignored" }],
  ])("fails the test of a store if the server %s", async (_fault, quirks) => {
    const { server, one, other } = await start(quirks);
    await expect(testAsVoters(one, other)).rejects.toThrow(/ignores the condition of a write \(If-Match\)$/);
    expect([...server.keys.keys()]).toEqual([]);
  });

  it.concurrent.each<[string, S3Quirks]>([
    ["429", R2],
    ["SlowDown", { ...R2, saysSlowDown: true }],
    ["429, and wants ETags unquoted", { ...R2, ...CEPH }],
  ])("claims, writes notes and deletes if the server throttles with %s", async (_response, quirks) => {
    const { server, one, other } = await start(quirks);
    await one.create("object", NEVER_ABORTED);
    expect(await claimObject(one, "object", [1n], NEVER_ABORTED)).toEqual({ kind: "claimed", half: [1n] });
    for (const text of ["first", "second"]) await one.writeNote("object", 1n, text, NEVER_ABORTED);
    expect(await other.readNote("object", 1n, NEVER_ABORTED)).toBe("second");
    await other.delete("object", NEVER_ABORTED);
    expect([...server.keys.keys()]).toEqual([]);
  });

  it.concurrent("gives up a throttled write at its deadline", async () => {
    const { one } = await start({ writeIntervalMs: Infinity });
    await one.create("object", NEVER_ABORTED);
    await one.writeNote("object", 1n, "first", NEVER_ABORTED);
    await expect(one.writeNote("object", 1n, "second", AbortSignal.timeout(500))).rejects.toThrow();
  });
});
