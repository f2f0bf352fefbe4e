import { PutObjectCommand } from "@aws-sdk/client-s3";
import { openWitnessStore } from "@quorate/witness";

import { useAwsEnvironment } from "../../libs/backup/testing/aws-environment";
import { describeWitnessStore, NEVER_ABORTED } from "../../libs/witness/testing/witness-store.contract";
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
  const put = (Key: string, Body: string) =>
    storage.client.send(new PutObjectCommand({ Bucket: "backups", Key, Body }));
  const open = (prefix: string) => openWitnessStore(`s3://backups/${prefix}?endpoint=${storage.endpoint}`);

  beforeAll(async () => {
    storage = await startObjectStorage(server);
    // SeaweedFS needs 13 s for its second object, and milliseconds for later ones.
    for (const key of ["first", "second"]) await put(key, key);
  }, 120_000);

  afterAll(() => storage?.[Symbol.asyncDispose]());

  describeWitnessStore("a bucket", () => {
    places += 1;
    return Promise.all([open(`${places}`), open(`${places}`)]);
  });

  it("takes an object without its marker for missing", async () => {
    await put("unmarked/object.json", '{"format":1,"name":"object"}');
    await using store = await open("unmarked");
    expect(await store.read("object", NEVER_ABORTED)).toEqual({ kind: "missing" });
  });

  it.each([
    ['{"format":1,"name":"object"}', { kind: "open" }],
    ['{"format":1,"name":"object","half":["a1"]}', { kind: "claimed", half: [0xa1n] }],
    [" ", { kind: "missing" }],
    ["{}", { kind: "missing" }],
    ['{"format":1,"name":"older"}', { kind: "missing" }],
    ['{"format":2,"name":"object"}', { kind: "missing" }],
  ])("reads the content %j as %p", async (content, expected) => {
    await put("contents/object.exists", '{"format":1,"name":"object"}');
    await put("contents/object.json", content);
    await using store = await open("contents");
    expect(await store.read("object", NEVER_ABORTED)).toMatchObject(expected);
  });
});
