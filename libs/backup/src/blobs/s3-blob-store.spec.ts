import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import S3rver from "s3rver";
import { contentOf, describeBlobStore, listBlobs, streamOfChunks } from "../../testing/blob-store.contract";
import type { BlobStore } from "./blob-store";
import { BlobMissingError, BlobStoreError } from "./errors";
import { useAwsEnvironment } from "../../testing/aws-environment";
import { openBlobStore } from "./open-blob-store";
import { UPLOAD_PART_BYTES, S3BlobStore } from "./s3-blob-store";
import type { S3Limits } from "./s3-bucket";
import { startFaultyProxy, PROXY_FAULTS, type FaultyProxy } from "../../testing/faulty-proxy";

const directory = mkdtempSync(join(tmpdir(), "quorate-s3-"));
const CREDENTIALS = { AWS_ACCESS_KEY_ID: "S3RVER", AWS_SECRET_ACCESS_KEY: "S3RVER" };
const QUICK: Partial<S3Limits> = { idleMs: 3000, slowIdleMs: 3000, firstPauseMs: 1 };
const server = new S3rver({
  address: "127.0.0.1",
  port: 0,
  silent: true,
  directory,
  configureBuckets: [{ name: "backups", configs: [] }],
});
let endpoint = "";
let prefixes = 0;

beforeAll(async () => {
  endpoint = `http://127.0.0.1:${(await server.run()).port}`;
});
beforeEach(() => useAwsEnvironment(CREDENTIALS));
afterAll(async () => {
  await server.close();
  rmSync(directory, { recursive: true, force: true });
});

function open(bucket = "backups", credentials: Record<string, string> = CREDENTIALS): Promise<BlobStore> {
  prefixes += 1;
  useAwsEnvironment(credentials);
  return openBlobStore(`s3://${bucket}/test/${prefixes}?endpoint=${encodeURIComponent(endpoint)}`);
}

describeBlobStore("S3BlobStore", () => open());

describe("S3BlobStore", () => {
  it("stores blobs larger than one part", async () => {
    await using store = await open();
    const part = Buffer.alloc(UPLOAD_PART_BYTES / 2 + 7, "abcdefghijk");
    const { bytes } = await store.write("large", streamOfChunks(part, part, part));
    expect(bytes).toBe(3 * part.length);
    expect((await contentOf(store, "large")).equals(Buffer.concat([part, part, part]))).toBe(true);
  });

  it("keeps a space in its prefix, and still finds backups that are stored below an escape", async () => {
    const warnings: string[] = [];
    const at = (prefix: string) =>
      openBlobStore(`s3://backups/spaces/${prefix}?endpoint=${endpoint}`, {
        warn: (text) => warnings.push(text),
      });
    for (const prefix of ["new one", "old%2520one"]) {
      await using store = await at(prefix);
      await store.write("a", streamOfChunks(Buffer.from(prefix)));
    }
    expect([readdirSync(join(directory, "backups/spaces")), warnings]).toEqual([
      ["new one", "old%20one"],
      [],
    ]);
    await using old = await at("old one");
    expect(String(await contentOf(old, "a"))).toBe("old%2520one");
    expect(warnings).toEqual([expect.stringContaining("old%20one/ at 127.0.0.1 is used")]);
    await using stray = await at("new%2520one");
    await stray.write("a", streamOfChunks(Buffer.from("stray")));
    await using moved = await at("new one");
    expect(String(await contentOf(moved, "a"))).toBe("new one");
    expect(warnings[1]).toContain("has objects too");
  });

  it("reports errors of its bucket without secrets", async () => {
    await expect(open("nowhere")).rejects.toThrow(/no such bucket/);
    const stranger = { AWS_ACCESS_KEY_ID: "stranger", AWS_SECRET_ACCESS_KEY: "not-the-secret" };
    const failure = await open("backups", stranger).catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(BlobStoreError);
    expect(String(failure)).not.toContain("not-the-secret");
    const nobody = `s3://backups?endpoint=${encodeURIComponent("http://127.0.0.1:1")}`;
    await expect(openBlobStore(nobody)).rejects.toThrow(BlobStoreError);
    await expect(open("backups", {})).rejects.toThrow(
      "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not set",
    );
  });
});

describe("a server in trouble", () => {
  let proxy: FaultyProxy;
  beforeAll(async () => {
    proxy = await startFaultyProxy(endpoint);
  });
  afterAll(() => proxy[Symbol.asyncDispose]());

  it("keeps whole blobs all the same, and returns them", async () => {
    const address = new URL(`s3://backups/trouble?endpoint=${proxy.url}`);
    await using store = await S3BlobStore.open(address, QUICK);
    const large = Buffer.alloc(UPLOAD_PART_BYTES + 7, "abcdefghijk");
    for (const [name, content] of Object.entries({
      "a/1": large,
      "a/2": Buffer.from("2"),
      "a/3": Buffer.from("3"),
    })) {
      expect((await store.write(name, streamOfChunks(content))).bytes).toBe(content.length);
      expect((await contentOf(store, name)).equals(content)).toBe(true);
    }
    await store.write("b", streamOfChunks(Buffer.from("b")));
    expect((await listBlobs(store, "")).map(({ name }) => name)).toEqual(["a/1", "a/2", "a/3", "b"]);
    await store.delete("b");
    await expect(contentOf(store, "b")).rejects.toThrow(BlobMissingError);
    expect([...proxy.faultCounts.keys()].toSorted()).toEqual(PROXY_FAULTS.toSorted());
  });

  it("ends all requests when it is closed", async () => {
    const address = new URL(`s3://backups?endpoint=${endpoint}`);
    const store = await S3BlobStore.open(address);
    const reading = expect(contentOf(store, "any")).rejects.toThrow(BlobStoreError);
    await store[Symbol.asyncDispose]();
    await reading;
    await expect(store.delete("any")).rejects.toThrow(BlobStoreError);
  });
});

describe("the sweep of unfinished uploads", () => {
  const BEGUN = "2020-01-01T00:00:00.000Z";
  /** In the order of a server that pays no attention to the prefix of a request. */
  const UPLOADS: readonly (readonly [key: string, initiated: string])[] = [
    ["123", BEGUN],
    ["mine/c/backup/data", BEGUN],
    ["mine/c/backup/data", new Date().toISOString()],
    ["mine/c/backup/data/copy", BEGUN],
    ["mine/c/video", BEGUN],
    ["mine/cc/backup/data", BEGUN],
    ["mine/other/backup/data", BEGUN],
    ["team/c/backup/data", BEGUN],
    ["video", BEGUN],
  ];
  const aborted: string[] = [];
  const bucket = createHttpServer(({ method, url }, response) => {
    const { pathname, searchParams } = new URL(url!, "http://localhost");
    if (method === "DELETE") aborted.push(`${pathname} ${searchParams.get("uploadId")}`);
    if (method !== "GET") return void response.writeHead(method === "DELETE" ? 204 : 200).end();
    const marker = searchParams.get("key-marker") ?? "";
    const at = UPLOADS.findIndex(([key]) => key > marker);
    const page = UPLOADS.slice(at, at + 3);
    const uploads = page.map(
      ([key, initiated], index) =>
        `<Upload><Key>${key}</Key><UploadId>u${at + index}</UploadId><Initiated>${initiated}</Initiated></Upload>`,
    );
    response.end(
      `<ListMultipartUploadsResult><IsTruncated>${at + 3 < UPLOADS.length}</IsTruncated>` +
        `<NextKeyMarker>${page.at(-1)?.[0]}</NextKeyMarker>${uploads.join("")}</ListMultipartUploadsResult>`,
    );
  });
  afterAll(() => bucket.close());

  it("touches only old uploads under its own prefix with its caller's names, on each page", async () => {
    await new Promise<void>((resolve) => void bucket.listen(0, "127.0.0.1", resolve));
    const { port } = bucket.address() as AddressInfo;
    await using store = await openBlobStore(`s3://backups/mine?endpoint=http://127.0.0.1:${port}`);
    expect(await store.sweep(86_400_000, "c", (name) => name === "c/backup/data")).toBe(1);
    expect(await store.sweep(86_400_000, "other", (name) => name === "other/backup/data")).toBe(1);
    expect(aborted).toEqual(["/backups/mine/c/backup/data u1", "/backups/mine/other/backup/data u6"]);
  });
});

describe("a server that doesn't answer any more", () => {
  const silent = createServer(() => undefined);
  afterAll(() => silent.close());

  it("is reported after the idle limit", async () => {
    await new Promise<void>((resolve) => void silent.listen(0, "127.0.0.1", resolve));
    const { port } = silent.address() as AddressInfo;
    const address = new URL(`s3://backups?endpoint=http://127.0.0.1:${port}`);
    await expect(S3BlobStore.open(address, { idleMs: 20, firstPauseMs: 1 })).rejects.toThrow(
      "Cannot use s3://backups/ at 127.0.0.1: nothing moved for 0.02 s",
    );
  });
});

describe("a bucket in another region", () => {
  const regions: string[] = [];
  const bucket = createHttpServer(({ headers }, response) => {
    const region = /Credential=[^/]+\/\d+\/([^/]+)/.exec(headers.authorization!)![1]!;
    regions.push(region);
    const isRight = region === "eu-north-1";
    response.writeHead(isRight ? 200 : 400, { "x-amz-bucket-region": "eu-north-1" }).end();
  });
  afterAll(() => bucket.close());

  it("is used there", async () => {
    await new Promise<void>((resolve) => void bucket.listen(0, "127.0.0.1", resolve));
    const { port } = bucket.address() as AddressInfo;
    await using _store = await openBlobStore(`s3://backups?endpoint=http://127.0.0.1:${port}`);
    expect(regions).toEqual(["us-east-1", "eu-north-1"]);
  });
});

describe("a user who may list only the prefix", () => {
  /**
   * As Amazon does, it answers 403 for the bucket and for a missing object. This user may not read `secret`.
   */
  const keys = new Set(["mine/ab", "mine/secret"]);
  const bucket = createHttpServer((request, response) => {
    const { pathname, searchParams } = new URL(request.url!, "http://localhost");
    const [key, prefix] = [pathname.slice("/backups/".length), searchParams.get("prefix")];
    request.resume();
    if (request.method === "PUT") keys.add(key);
    if (prefix?.startsWith("mine/") !== true)
      return void response.writeHead(keys.has(key) && key !== "mine/secret" ? 200 : 403).end();
    const found = [...keys].filter((each) => each.startsWith(prefix)).toSorted();
    const contents = found.map((each) => `<Contents><Key>${each}</Key></Contents>`);
    response.end(`<ListBucketResult>${contents.join("")}</ListBucketResult>`);
  });
  beforeAll(() => new Promise<void>((resolve) => void bucket.listen(0, "127.0.0.1", resolve)));
  afterAll(() => bucket.close());
  const openAt = (prefix: string): Promise<BlobStore> =>
    openBlobStore(
      `s3://backups/${prefix}?endpoint=http://127.0.0.1:${(bucket.address() as AddressInfo).port}`,
    );

  it("writes blobs, and can tell a missing one from a forbidden one", async () => {
    await using store = await openAt("mine");
    await expect(contentOf(store, "a")).rejects.toThrow(BlobMissingError);
    await expect(store.write("a", streamOfChunks(Buffer.from("a")))).resolves.toMatchObject({ name: "a" });
    await expect(contentOf(store, "secret")).rejects.toThrow("403 Forbidden");
    await expect(store.write("secret", streamOfChunks(Buffer.from("a")))).rejects.toThrow("403 Forbidden");
    await expect(openAt("others")).rejects.toThrow("403 Forbidden");
  });
});

describe("a server that refuses", () => {
  let reply: readonly [status: number, body: string];
  const requests: string[] = [];
  const bucket = createHttpServer((request, response) => {
    const { method, url } = request;
    request.resume().on("end", () => {
      requests.push(`${method} ${url}`);
      if (method === "HEAD") response.writeHead(url === "/backups/" ? 200 : 404).end();
      else if (method === "POST") response.end("<Result><UploadId>u1</UploadId></Result>");
      else response.writeHead(reply[0]).end(reply[1]);
    });
  });
  beforeAll(() => new Promise<void>((resolve) => void bucket.listen(0, "127.0.0.1", resolve)));
  beforeEach(() => (requests.length = 0));
  afterAll(() => bucket.close());
  const openBucket = (): Promise<BlobStore> =>
    S3BlobStore.open(
      new URL(`s3://backups?endpoint=http://127.0.0.1:${(bucket.address() as AddressInfo).port}`),
      { firstPauseMs: 0 },
    );

  it.each([
    [
      403,
      "<Error><Code>AccessDenied</Code><Message>No</Message></Error>",
      1,
      "403 Forbidden, AccessDenied: No",
    ],
    [403, "", 1, "403 Forbidden"],
    [502, "<html><body><hr>Bad gateway</body></html>", 10, "502 Bad Gateway"],
    [522, "error code: 522", 10, "522"],
  ])("with %i and %j is asked %i times", async (status, body, attempts, reason) => {
    reply = [status, body];
    await using store = await openBucket();
    await expect(store.delete("a")).rejects.toThrow(new RegExp(`: the server answers ${reason}$`));
    expect(requests).toHaveLength(1 + attempts);
  });

  it("is told to abort an upload that failed", async () => {
    reply = [403, ""];
    await using store = await openBucket();
    await expect(store.write("a", streamOfChunks(Buffer.alloc(UPLOAD_PART_BYTES + 1)))).rejects.toThrow(
      BlobStoreError,
    );
    expect(requests.at(-1)).toMatch(/^DELETE \/backups\/a\?.*uploadId=u1/);
  });
});
