import { randomBytes } from "node:crypto";

import { BackupRepository, openBlobStore, S3BlobStore, type BlobStore } from "@quorate/backup";

import { contentOf, describeBlobStore, pieces } from "../../libs/backup/testing/blob-store.contract";
import { s3Place } from "../../libs/backup/src/blobs/open-blob-store";
import { PART_BYTES } from "../../libs/backup/src/blobs/s3-blob-store";
import { endOf, headOf } from "../../libs/backup/testing/sample-backups";
import { startTroubledProxy } from "../../libs/backup/testing/troubled-proxy";
import { findProgram } from "../harness/etcd-server";
import {
  MINIO,
  S3_CREDENTIALS,
  SEAWEEDFS,
  startObjectStorage,
  type ObjectStorage,
} from "../harness/object-storage";

describe.each([MINIO, SEAWEEDFS])("object storage of $program", (server) => {
  if (findProgram(server.program) === undefined) {
    process.stderr.write(`Skipped: ${server.program} is not installed.\n`);
    it.skip("is not installed", () => undefined);
    return;
  }
  let storage: ObjectStorage;
  let places = 0;

  beforeAll(async () => {
    storage = await startObjectStorage(server);
    // SeaweedFS needs 13 s for its second object, and milliseconds for later ones.
    for (const name of ["first", "second"]) await storage.client.putObject("backups", name, "");
  }, 120_000);

  afterAll(() => storage?.[Symbol.asyncDispose]());

  const addressOf = (prefix: string, bucket = "backups"): URL =>
    new URL(`s3://${bucket}/${prefix}?endpoint=${encodeURIComponent(storage.endpoint)}`);

  const open = (prefix = `${(places += 1)}`): Promise<BlobStore> =>
    openBlobStore(addressOf(prefix).href, S3_CREDENTIALS);

  describeBlobStore("S3BlobStore", () => open());

  it("stores an object that is larger than a part", async () => {
    await using store = await open();
    const part = Buffer.alloc(PART_BYTES / 2 + 7, "abcdefghijk");
    expect((await store.write("large", pieces(part, part, part))).bytes).toBe(3 * part.length);
    expect((await contentOf(store, "large")).equals(Buffer.concat([part, part, part]))).toBe(true);
  });

  it("keeps a whole backup although requests hang, break off and are refused", async () => {
    await using proxy = await startTroubledProxy(storage.endpoint);
    const place = await s3Place(new URL(`s3://backups/trouble?endpoint=${proxy.url}`), S3_CREDENTIALS);
    const limits = { idleMs: 3000, combineIdleMs: 3000, firstPauseMs: 1 };
    await using store = await S3BlobStore.open({ ...place, limits });
    const repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
    const chunk = Buffer.alloc(1_000_000, "abcdefghijk");
    const chunks = Array.from({ length: 18 }, () => chunk);
    await repository.write(headOf(), pieces(...chunks), () => endOf());
    const { manifests, problems } = await repository.list();
    expect([manifests.length, problems]).toEqual([1, []]);
    let read = 0;
    for await (const each of repository.read(manifests[0]!)) read += chunk.equals(each) ? 1 : 0;
    expect(read).toBe(chunks.length);
    expect(proxy.seen.size).toBeGreaterThan(4);
  });

  // Only MinIO is tried with Object Lock.
  if (server === MINIO)
    it("takes large backups into a bucket with Object Lock", async () => {
      await storage.client.makeBucket("locked", "us-east-1", { ObjectLocking: true });
      // Its types know only the form without a promise.
      const retain = storage.client.setObjectLockConfig.bind(storage.client) as unknown as (
        bucket: string,
        retention: object,
      ) => Promise<void>;
      await retain("locked", { mode: "COMPLIANCE", unit: "Days", validity: 1 });
      await using store = await openBlobStore(addressOf("here", "locked").href, S3_CREDENTIALS);
      const repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
      const chunks = Array.from({ length: 18 }, () => randomBytes(1_000_000));
      const manifest = await repository.write(headOf(), pieces(...chunks), () => endOf());
      await repository.verify(manifest);
      expect(manifest.data.bytes).toBeGreaterThan(PART_BYTES);
    });

  it("removes old unfinished uploads under its own prefix", async () => {
    await using store = await open("mine");
    const { client } = storage;
    const begin = async (objectName: string): Promise<void> => {
      const uploadID = await client.initiateNewMultipartUpload("backups", objectName, {});
      const part = { bucketName: "backups", objectName, uploadID, partNumber: 1, headers: {} };
      await client.uploadPart(part, Buffer.from("half"));
    };
    await begin("mine/c/backup/data");
    await begin("others/c/backup/data");
    await store.write("c/whole/data", pieces(Buffer.from("whole")));

    const isOwn = (name: string): boolean => name === "c/backup/data";
    expect(await store.sweep(3_600_000, "c", isOwn)).toBe(0);
    expect(await store.sweep(0, "c", () => false)).toBe(0);
    const found = server.hidesUploads ? 0 : 1;
    expect(await store.sweep(0, "c", isOwn)).toBe(found);
    expect(await store.sweep(0, "c", isOwn)).toBe(0);
    await using others = await open("others");
    expect(await others.sweep(0, "c", isOwn)).toBe(found);
  });
});
