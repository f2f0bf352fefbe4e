import { randomBytes } from "node:crypto";

import {
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  PutBucketVersioningCommand,
  PutObjectCommand,
  PutObjectLockConfigurationCommand,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import {
  BackupRepository,
  findChainToTarget,
  listClusterNames,
  mergeBackups,
  openBlobStore,
  planMerge,
  type BlobStore,
} from "@quorate/backup";

import { contentOf, describeBlobStore, streamOfChunks } from "../../libs/backup/testing/blob-store.contract";
import { useAwsEnvironment } from "../../libs/backup/testing/aws-environment";
import { UPLOAD_PART_BYTES, S3BlobStore } from "../../libs/backup/src/blobs/s3-blob-store";
import { sampleEnd, sampleHead } from "../../libs/backup/testing/sample-backups";
import { SampleStream } from "../../libs/backup/testing/sample-stream";
import { startFaultyProxy } from "../../libs/backup/testing/faulty-proxy";
import { findProgram } from "../harness/etcd-server";
import {
  MINIO,
  S3_CREDENTIALS,
  SEAWEEDFS,
  startObjectStorage,
  type ObjectStorage,
} from "../harness/object-storage";

useAwsEnvironment(S3_CREDENTIALS);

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
    for (const Key of ["first", "second"])
      await storage.client.send(new PutObjectCommand({ Bucket: "backups", Key, Body: Key }));
  }, 120_000);

  afterAll(() => storage?.[Symbol.asyncDispose]());

  const addressOf = (prefix: string, bucket = "backups"): URL =>
    new URL(`s3://${bucket}/${prefix}?endpoint=${encodeURIComponent(storage.endpoint)}`);

  const open = (prefix = `${(places += 1)}`): Promise<BlobStore> => openBlobStore(addressOf(prefix).href);

  describeBlobStore("S3BlobStore", () => open());

  it("stores an object that is larger than a part", async () => {
    await using store = await open();
    const part = Buffer.alloc(UPLOAD_PART_BYTES / 2 + 7, "abcdefghijk");
    expect((await store.write("large", streamOfChunks(part, part, part))).bytes).toBe(3 * part.length);
    expect((await contentOf(store, "large")).equals(Buffer.concat([part, part, part]))).toBe(true);
  });

  it("keeps a whole backup although requests hang, break off and are refused", async () => {
    await using proxy = await startFaultyProxy(storage.endpoint);
    const address = new URL(`s3://backups/trouble?endpoint=${proxy.url}`);
    const limits = { idleMs: 3000, slowIdleMs: 3000, firstPauseMs: 1 };
    await using store = await S3BlobStore.open(address, limits);
    const repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
    const chunk = Buffer.alloc(1_000_000, "abcdefghijk");
    const chunks = Array.from({ length: 18 }, () => chunk);
    await repository.write(sampleHead(), streamOfChunks(...chunks), () => sampleEnd());
    const { manifests, problems } = await repository.list();
    expect([manifests.length, problems]).toEqual([1, []]);
    let read = 0;
    for await (const each of repository.read(manifests[0]!)) read += chunk.equals(each) ? 1 : 0;
    expect(read).toBe(chunks.length);
    expect(proxy.faultCounts.size).toBeGreaterThan(4);
  });

  it("finds its cluster and the pieces after the merged ones, in MinIO with versioning", async () => {
    const Bucket = server === MINIO ? "versioned" : "backups";
    if (server === MINIO) {
      await storage.client.send(new CreateBucketCommand({ Bucket }));
      const VersioningConfiguration = { Status: "Enabled" } as const;
      await storage.client.send(new PutBucketVersioningCommand({ Bucket, VersioningConfiguration }));
    }
    await using store = await openBlobStore(addressOf("stream", Bucket).href);
    const stream = new SampleStream(store);
    const { repository } = stream;
    await stream.write(undefined);
    for (let count = 0; count < 63; count += 1) await stream.writeSegment();
    const parts = planMerge((await repository.list()).manifests);
    await mergeBackups(repository, parts, stream.nextIdSuffix());
    for (const part of parts) await repository.remove(part);
    await repository.updateMarkers();

    const list = jest.spyOn(store, "list");
    const { manifests } = await new BackupRepository({ cluster: "north", key: undefined }, { store }).list();
    expect(list.mock.calls.map(([, , hints]) => hints?.startAfter)).toContainEqual(
      expect.stringMatching(/0060$/),
    );
    expect(manifests.map((one) => one.stream!.pieces)).toEqual([1, 60, 1, 1, 1]);
    expect(await stream.restore(findChainToTarget(manifests, "newest"))).toBe(stream.state.index);
    expect(await listClusterNames(store)).toEqual(["north"]);
  }, 120_000);

  // Only MinIO is tried with Object Lock.
  if (server === MINIO)
    it("takes large backups into a bucket with Object Lock", async () => {
      const Bucket = "locked";
      await storage.client.send(new CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: true }));
      await storage.client.send(
        new PutObjectLockConfigurationCommand({
          Bucket,
          ObjectLockConfiguration: {
            ObjectLockEnabled: "Enabled",
            Rule: { DefaultRetention: { Mode: "COMPLIANCE", Days: 1 } },
          },
        }),
      );
      await using store = await openBlobStore(addressOf("here", "locked").href);
      const repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
      const chunks = Array.from({ length: 18 }, () => randomBytes(1_000_000));
      const manifest = await repository.write(sampleHead(), streamOfChunks(...chunks), () => sampleEnd());
      await repository.verify(manifest);
      expect(manifest.data.bytes).toBeGreaterThan(UPLOAD_PART_BYTES);
    });

  it("removes old unfinished uploads under its own prefix", async () => {
    await using store = await open("mine");
    const { client } = storage;
    const begin = async (Key: string): Promise<void> => {
      const { UploadId } = await client.send(new CreateMultipartUploadCommand({ Bucket: "backups", Key }));
      await client.send(
        new UploadPartCommand({ Bucket: "backups", Key, UploadId, PartNumber: 1, Body: "half" }),
      );
    };
    await begin("mine/c/backup/data");
    await begin("others/c/backup/data");
    await store.write("c/whole/data", streamOfChunks(Buffer.from("whole")));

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
