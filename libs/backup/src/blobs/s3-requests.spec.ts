import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { useAwsEnvironment } from "../../testing/aws-environment";
import { contentOf, listBlobs, streamOfChunks } from "../../testing/blob-store.contract";
import type { BlobStore, UnopenedBlobStore } from "./blob-store";
import { DeferredBlobStore } from "./deferred-blob-store";
import { BlobMissingError, BlobStoreError, BlobUnreadableError } from "./errors";
import { S3BlobStore } from "./s3-blob-store";
import type { S3Limits } from "./s3-bucket";

type Handler = (response: ServerResponse, request: IncomingMessage) => void;

const URGENT = { isUrgent: true };
const requests: string[] = [];
/** The handlers of the next requests. Any further request succeeds. */
let script: Handler[] = [];

const server = createServer((request, response) => {
  request.resume().on("end", () => {
    requests.push(`${request.method} ${request.url!.split("?")[0]}`);
    (script.shift() ?? succeed)(response, request);
  });
});
beforeAll(() => once(server.listen(0, "127.0.0.1"), "listening"));
beforeEach(() => useAwsEnvironment({ AWS_ACCESS_KEY_ID: "k", AWS_SECRET_ACCESS_KEY: "ks" }));
afterEach(() => jest.restoreAllMocks());
afterAll(() => server.close().closeAllConnections());

function locate(limits: Partial<S3Limits> = {}): Promise<UnopenedBlobStore> {
  const address = new URL(`s3://b?endpoint=http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  return S3BlobStore.locate(address, { firstPauseMs: 0, hedgeMs: Infinity, ...limits });
}

/** Opens the store as the agent does, so that these tests cover `DeferredBlobStore` too. */
async function open(handlers: Handler[], limits: Partial<S3Limits> = {}): Promise<BlobStore> {
  script = [];
  const store = new DeferredBlobStore(await locate(limits));
  await store.open();
  script = handlers;
  requests.length = 0;
  return store;
}

function succeed(response: ServerResponse): void {
  response.end();
}

function refuse(status: number, code?: string): Handler {
  const body = code && `<Error><Code>${code}</Code><Message>No</Message></Error>`;
  return (response) => void response.writeHead(status).end(body);
}

function page(keys: readonly string[], rest = ""): Handler {
  const contents = keys.map((each) => {
    const [key, storageClass = "STANDARD"] = each.split("=");
    return `<Contents><Key>${key}</Key><LastModified>2020-01-01T00:00:00Z</LastModified><StorageClass>${storageClass}</StorageClass></Contents>`;
  });
  return (response) => void response.end(`<ListBucketResult>${contents.join("")}${rest}</ListBucketResult>`);
}

/** A request that the test answers itself. */
function held(): { handler: Handler; arrived: Promise<ServerResponse> } {
  let handler!: Handler;
  const arrived = new Promise<ServerResponse>((resolve) => (handler = resolve));
  return { handler, arrived };
}

function writeUrgently(store: BlobStore, content = Buffer.from("piece")): Promise<unknown> {
  return store.write("a", streamOfChunks(content), URGENT);
}

describe("an urgent write", () => {
  it("takes one request, which has a checksum", async () => {
    let checksum: unknown;
    await using store = await open([
      (response, { headers }) => {
        checksum = headers["content-md5"];
        response.end();
      },
    ]);
    await writeUrgently(store);
    expect(requests).toEqual(["PUT /b/a"]);
    expect(checksum).toBe(createHash("md5").update("piece").digest("base64"));
  });

  it.each([0, 1])(
    "is sent twice if it hangs, and the success of copy %i aborts the other",
    async (winner) => {
      const copies = [held(), held()];
      await using store = await open(
        copies.map(({ handler }) => handler),
        { hedgeMs: 1 },
      );
      const writing = writeUrgently(store);
      const responses = await Promise.all(copies.map(({ arrived }) => arrived));
      const aborted = once(responses[1 - winner]!, "close");
      responses[winner]!.end();
      await Promise.all([writing, aborted]);
      expect(requests).toEqual(["PUT /b/a", "PUT /b/a"]);
      expect(store.retryReason).toBeUndefined();
    },
  );

  it.each([0, 1])("waits for the other copy if copy %i is refused", async (loser) => {
    const [copies, retry] = [[held(), held()], held()];
    await using store = await open(
      [...copies, retry].map(({ handler }) => handler),
      { hedgeMs: 1 },
    );
    const writing = writeUrgently(store);
    const responses = await Promise.all(copies.map(({ arrived }) => arrived));
    responses[loser]!.writeHead(409).end();
    responses[1 - loser]!.writeHead(503).end();
    (await retry.arrived).end();
    await expect(writing).resolves.toMatchObject({ name: "a", bytes: 5 });
  });

  it("fails if both copies are refused", async () => {
    const copies = [held(), held()];
    await using store = await open(
      copies.map(({ handler }) => handler),
      { hedgeMs: 1 },
    );
    const writing = writeUrgently(store);
    for (const response of await Promise.all(copies.map(({ arrived }) => arrived)))
      response.writeHead(409).end();
    await expect(writing).rejects.toThrow("409 Conflict");
  });

  it("gives a large body more time", async () => {
    await using store = await open([], { hedgeMs: 100_000 });
    const timers = jest.spyOn(globalThis, "setTimeout");
    await writeUrgently(store, Buffer.alloc(1_000_000));
    expect(timers.mock.calls.map(([, delayMs]) => delayMs)).toContain(102_000);
  });

  it("ends when the store is closed", async () => {
    const { handler, arrived } = held();
    const store = await open([handler]);
    const writing = writeUrgently(store);
    await arrived;
    await store[Symbol.asyncDispose]();
    await expect(writing).rejects.toThrow(BlobStoreError);
    expect(requests).toEqual(["PUT /b/a"]);
  });
});

describe("a listing", () => {
  const truncated = (token?: string): string =>
    `<IsTruncated>true</IsTruncated>${token === undefined ? "" : `<NextContinuationToken>${token}</NextContinuationToken>`}`;

  it("goes on after an empty page", async () => {
    await using store = await open([page(["a"], truncated("1")), page([], truncated("2")), page(["b"])]);
    expect((await listBlobs(store, "")).map(({ name }) => name)).toEqual(["a", "b"]);
  });

  it.each([[[undefined]], [[""]], [["1", "1"]], [["1", "2", "1"]]])(
    "fails if it is truncated with the tokens %j",
    async (tokens) => {
      await using store = await open([...tokens.map((token) => page(["a"], truncated(token))), page([])]);
      await expect(listBlobs(store, "")).rejects.toThrow("no new continuation token");
    },
  );

  it("marks the objects of archive classes", async () => {
    await using store = await open([page(["a=GLACIER", "b=DEEP_ARCHIVE", "c=GLACIER_IR", "d"])]);
    const marks = (await listBlobs(store, "")).map(({ mayBeUnreadable }) => mayBeUnreadable);
    expect(marks).toEqual([true, true, undefined, undefined]);
  });

  it("ignores keys that are no blob names", async () => {
    await using store = await open([page(["a/", "a//b", "a/.b", "a/b c", "a/&#x1;", "a/ä", "a/b"])]);
    expect((await listBlobs(store, "a/")).map(({ name }) => name)).toEqual(["a/b"]);
  });
});

describe("a delete that is answered with 404", () => {
  it.each(["NoSuchKey", undefined])("succeeds with the code %s", async (code) => {
    await using store = await open([refuse(404, code)]);
    await expect(store.delete("a")).resolves.toBeUndefined();
  });

  it("fails if the bucket is missing", async () => {
    await using store = await open([refuse(404, "NoSuchBucket")]);
    await expect(store.delete("a")).rejects.toThrow("NoSuchBucket");
  });
});

describe("a read that is refused", () => {
  const errorOf = async (...handlers: Handler[]): Promise<unknown> => {
    await using store = await open(handlers);
    return await contentOf(store, "a").catch((error: unknown) => error);
  };

  it.each([
    [403, "AccessDenied"],
    [403, "InvalidObjectState"],
    [400, "InvalidObjectState"],
    [400, "KMS.DisabledException"],
    [400, "kms:KeyNotFound"],
  ])("with %i %s names the blob as unreadable", async (status, code) => {
    const error = await errorOf(refuse(status, code), page(["a"]));
    expect(error).toBeInstanceOf(BlobUnreadableError);
    expect(error).toMatchObject({
      blob: "a",
      why: expect.stringMatching(`^the server answers ${status} .*${code}`) as string,
    });
  });

  it.each([
    ["wrong keys", [refuse(403, "InvalidAccessKeyId"), refuse(403, "InvalidAccessKeyId")]],
    ["keys that are renewed a moment later", [refuse(403, "SignatureDoesNotMatch"), page(["a"])]],
    ["an expired token", [refuse(400, "ExpiredToken")]],
    ["a user without any rights", [refuse(403, "AccessDenied"), refuse(403, "AccessDenied")]],
    ["a busy key service", Array<Handler>(10).fill(refuse(400, "KMS.ThrottlingException"))],
  ])("for %s is a fault of the store", async (_, handlers) => {
    expect(await errorOf(...handlers)).toMatchObject({ name: "BlobStoreError" });
  });

  it("for an object that isn't listed names it as missing", async () => {
    expect(await errorOf(refuse(403, "AccessDenied"), page([]))).toBeInstanceOf(BlobMissingError);
  });
});

describe("the trouble of a store", () => {
  it.each([
    ["a delete", (store: BlobStore) => store.delete("a")],
    ["an urgent write", writeUrgently],
  ])("is the last failure of %s, until it succeeds", async (_, request) => {
    const attempts = [held(), held(), held()];
    await using store = await open(attempts.map(({ handler }) => handler));
    const done = request(store);
    const troubles: unknown[] = [];
    for (const [at, status] of [503, 502, 200].entries()) {
      const response = await attempts[at]!.arrived;
      troubles.push(store.retryReason);
      response.writeHead(status).end();
    }
    await done;
    expect([...troubles, store.retryReason]).toEqual([
      undefined,
      "the server answers 503 Service Unavailable",
      "the server answers 502 Bad Gateway",
      undefined,
    ]);
  });

  it("outlasts the success of another request, and ends when its own request gives up", async () => {
    const { handler, arrived } = held();
    await using store = await open([refuse(503), handler]);
    const failing = store.delete("a");
    const response = await arrived;
    await store.delete("b");
    expect(store.retryReason).toContain("503");
    response.writeHead(409).end();
    await expect(failing).rejects.toThrow("409");
    expect(store.retryReason).toBeUndefined();
  });

  it("lasts from a broken read until its next bytes", async () => {
    const [first, second] = [held(), held()];
    await using store = await open([first.handler, second.handler]);
    const reader = store.read("a")[Symbol.asyncIterator]();
    const begin = reader.next();
    const broken = await first.arrived;
    broken.writeHead(200, { "content-length": 2 }).write("1");
    await begin;
    broken.destroy();
    const rest = reader.next();
    const response = await second.arrived;
    expect(store.retryReason).toContain("ECONNRESET");
    response.writeHead(206).end("2");
    await rest;
    expect(store.retryReason).toBeUndefined();
    await reader.return?.();
  });

  it("is known while the store is being opened", async () => {
    const { handler, arrived } = held();
    script = [refuse(503), handler];
    await using store = new DeferredBlobStore(await locate());
    const opening = store.open();
    const response = await arrived;
    expect(store.retryReason).toContain("503");
    response.end();
    await opening;
    expect(store.retryReason).toBeUndefined();
  });
});

describe("a listing", () => {
  it("outlasts a request for an object that the server leaves unanswered for as long", async () => {
    const [listing, read] = [held(), held()];
    const store = await open([listing.handler, read.handler], { idleMs: 500 });
    const blobs = listBlobs(store, "");
    const response = await listing.arrived;
    await contentOf(store, "a");
    page(["a"])(response, response.req);
    expect(await blobs).toMatchObject([{ name: "a" }]);
    expect(requests).toEqual(["GET /b/", "GET /b/a", "GET /b/a"]);
  });

  it("lets the server skip names and directories", async () => {
    const [asked, directories] = [held(), new Array<string>()];
    const store = await open([asked.handler]);
    const blobs = listBlobs(store, "", undefined, {
      startAfter: "a/1",
      onDirectory: (one) => directories.push(one),
    });
    const response = await asked.arrived;
    page(["b"], "<CommonPrefixes><Prefix>c/</Prefix></CommonPrefixes>")(response, response.req);
    expect([await blobs, directories]).toMatchObject([[{ name: "b" }], ["c"]]);
    const query = Object.fromEntries(new URL(response.req.url!, "http://s3").searchParams);
    expect(query).toMatchObject({ "start-after": "a/1", delimiter: "/" });
  });
});
