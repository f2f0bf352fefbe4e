/**
 * Keeps the objects of a witness in a bucket. An object is a small JSON text, and a claim replaces it on the
 * condition that its ETag is unchanged.
 *
 * That would be enough with Amazon's S3. But many releases of MinIO ignore the condition if the key is
 * missing, so a late claim could bring a deleted object back for the wrong half. So each object has a
 * *marker* beside it, which is written first and deleted first, and which no claim writes. A claim counts
 * only if the marker still exists afterwards. The same holds for the voters' notes, which are further keys.
 */
import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  type GetObjectCommandOutput,
} from "@aws-sdk/client-s3";
import { loadS3Bucket, type S3Bucket, type S3Failure } from "@quorate/backup";
import { hexId, parseHexId, pause } from "@quorate/base";
import * as z from "zod";
import { CONTENT_BYTES_MAX, WITNESS_FORMAT, type StoredObject, type WitnessStore } from "./witness-store";

/**
 * The schema of an object. The name is part of the content, so no two objects have the same ETag, and a copy
 * of another object is not taken for this one.
 */
const OBJECT_SCHEMA = z.object({
  format: z.literal(WITNESS_FORMAT),
  name: z.string(),
  half: z.array(z.string().regex(/^[0-9a-f]{1,16}$/)).optional(),
});

type Content = z.infer<typeof OBJECT_SCHEMA>;
type Condition = { readonly IfMatch?: string; readonly IfNoneMatch?: "*" };

/**
 * The timeout and the retry delay of requests. The delay is short, because the cluster's writes wait for a
 * claim.
 */
const LIMITS = { idleMs: 10_000, firstPauseMs: 20 };
/**
 * The attempts for each request. The second one is for a connection that the server has closed while it was
 * idle. Raft repeats what fails again.
 */
const ATTEMPTS = 2;
/**
 * The responses to a condition that doesn't hold: the object is missing, another write is under way, or the
 * object has changed.
 */
const CONDITION_FAILED: readonly unknown[] = [404, 409, 412];

/**
 * The delay after a throttled request. Cloudflare R2 accepts one write a second to each key, and responds to
 * the others with 429. Amazon responds with "SlowDown".
 */
const THROTTLE_DELAY_MS = 1000;

/** @throws The bucket can't be used now. */
export async function openS3Store(address: URL, warn?: (text: string) => void): Promise<WitnessStore> {
  const { S3Bucket, bodyWithMd5: bodyOf } = await loadS3Bucket();
  return new S3Store(await (await S3Bucket.locate(address, LIMITS, warn)).open(), bodyOf);
}

class S3Store implements WitnessStore {
  /**
   * True if the server needs ETags without quotes in conditions. Ceph and others send an ETag in quotes, but
   * never find it equal in that form.
   */
  #needsUnquotedEtag = false;
  /** The objects for which a swap is under way. */
  readonly #swapping = new Set<string>();

  constructor(
    private readonly bucket: S3Bucket,
    private readonly bodyOf: (content: Buffer) => { Body: Buffer; ContentMD5: string },
  ) {}

  async create(name: string, signal: AbortSignal): Promise<boolean> {
    const put = (key: string): Promise<unknown> =>
      retryWhileThrottled(
        () => this.#put(key, encodeContent({ name }), { IfNoneMatch: "*" }, signal),
        signal,
      );
    await put(markerKey(name));
    return (await put(objectKey(name))) === "written";
  }

  async read(name: string, signal: AbortSignal): Promise<StoredObject> {
    const [object, hadMarker] = await Promise.all([
      this.#get(objectKey(name), signal),
      this.#hasMarker(name, signal),
    ]);
    const { text, ETag, LastModified } = object ?? {};
    const content = parseContent(text);
    if (content?.name !== name || !hadMarker) return { kind: "missing" };
    // A write with an empty condition would be unconditional.
    if (!ETag || unquoted(ETag) === "") throw new Error(`${this.bucket.location} sends no ETag`);
    if (content.half === undefined) return { kind: "open", version: ETag };
    // The first check of the marker may have come before the claim.
    if (!(await this.#hasMarker(name, signal))) return { kind: "missing" };
    return { kind: "claimed", half: content.half.map(parseHexId), claimedAt: LastModified?.getTime() };
  }

  async swap(name: string, version: string, half: readonly bigint[], signal: AbortSignal): Promise<boolean> {
    const isFirst = !this.#swapping.has(name);
    const isUnchanged = async (): Promise<boolean> =>
      (await this.#get(objectKey(name), signal))?.ETag === version;
    const put = (IfMatch: string): Promise<unknown> => {
      let attempts = 0;
      // Concurrent swaps that are throttled would take a second each, so they give up once the object has
      // changed. The first one always lets the server decide. Otherwise the test of a store couldn't find a
      // server that throttles and ignores the condition.
      const attempt = async (): Promise<unknown> => {
        attempts += 1;
        const shouldTry = isFirst || attempts === 1 || (await isUnchanged());
        if (!shouldTry) return false;
        return this.#put(
          objectKey(name),
          encodeContent({ name, half: half.map(hexId) }),
          { IfMatch },
          signal,
        );
      };
      return retryWhileThrottled(attempt, signal);
    };
    this.#swapping.add(name);
    try {
      const etag = this.#needsUnquotedEtag ? unquoted(version) : version;
      let outcome = await put(etag);
      // Another server might ignore a condition without quotes. So that form is used only after a refusal
      // that was wrong.
      if (outcome === 412 && etag !== unquoted(version) && (await isUnchanged())) {
        outcome = await put(unquoted(version));
        this.#needsUnquotedEtag ||= outcome === "written";
      }
      return outcome === "written" && (await this.#hasMarker(name, signal));
    } finally {
      if (isFirst) this.#swapping.delete(name);
    }
  }

  async delete(name: string, signal: AbortSignal): Promise<void> {
    for (const key of [markerKey(name), objectKey(name)]) await this.#delete(key, signal);
    const { Bucket, Key: Prefix } = this.bucket.object(noteKeyPrefix(name));
    const list = new ListObjectsV2Command({ Bucket, Prefix });
    const { Contents = [] } = await retryWhileThrottled(
      () => this.bucket.send(list, ATTEMPTS, signal),
      signal,
    );
    for (const { Key = "" } of Contents)
      await this.#delete(noteKeyPrefix(name) + Key.slice(Prefix.length), signal);
  }

  async readNote(name: string, member: bigint, signal: AbortSignal): Promise<string | undefined> {
    return (await this.#get(noteKey(name, member), signal))?.text;
  }

  async writeNote(name: string, member: bigint, text: string, signal: AbortSignal): Promise<void> {
    const outcome = await retryWhileThrottled(
      () => this.#put(noteKey(name, member), text, {}, signal),
      signal,
    );
    if (outcome !== "written") throw new Error(`${this.bucket.location} answers a write with ${outcome}`);
    if (!(await this.#hasMarker(name, signal))) await this.#delete(noteKey(name, member), signal);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.bucket[Symbol.asyncDispose]();
  }

  /** @returns The status if the condition doesn't hold. */
  async #put(
    key: string,
    text: string,
    condition: Condition,
    signal: AbortSignal,
  ): Promise<"written" | number> {
    const { bucket } = this;
    const input = { ...bucket.object(key), ...this.bodyOf(Buffer.from(text)), ...condition };
    try {
      await bucket.send(new PutObjectCommand(input), ATTEMPTS, signal);
      return "written";
    } catch (error) {
      const { name, $response } = (error as Error).cause as S3Failure;
      if (CONDITION_FAILED.includes($response?.statusCode) && name !== "NoSuchBucket")
        return $response!.statusCode;
      throw error;
    }
  }

  /** @returns `undefined` if the key is missing. `text` is missing if it is too long to be ours. */
  async #get(
    key: string,
    signal: AbortSignal,
  ): Promise<(GetObjectCommandOutput & { readonly text?: string }) | undefined> {
    const { bucket } = this;
    const response = await retryWhileThrottled(
      () => bucket.send(new GetObjectCommand(bucket.object(key)), ATTEMPTS, signal),
      signal,
    ).catch(async (error: unknown) => {
      if (await bucket.meansMissing(error, key, ATTEMPTS)) return undefined;
      throw error;
    });
    if (response === undefined) return undefined;
    let text = "";
    for await (const chunk of response.Body as AsyncIterable<Buffer>) {
      text += chunk.toString();
      if (text.length > CONTENT_BYTES_MAX) return response;
    }
    return { ...response, text };
  }

  async #delete(key: string, signal: AbortSignal): Promise<void> {
    const { bucket } = this;
    await retryWhileThrottled(
      () => bucket.send(new DeleteObjectCommand(bucket.object(key)), ATTEMPTS, signal),
      signal,
    );
  }

  async #hasMarker(name: string, signal: AbortSignal): Promise<boolean> {
    return parseContent((await this.#get(markerKey(name), signal))?.text)?.name === name;
  }
}

/** Repeats a request while the server throttles it, until `signal` ends the wait. */
async function retryWhileThrottled<T>(request: () => Promise<T>, signal: AbortSignal): Promise<T> {
  for (;;) {
    try {
      return await request();
    } catch (error) {
      const { name, $response } = ((error as Error).cause ?? {}) as Partial<S3Failure>;
      if ($response?.statusCode !== 429 && name !== "SlowDown") throw error;
      await pause(THROTTLE_DELAY_MS);
      if (signal.aborted) throw error;
    }
  }
}

/**
 * Returns the key of an object's marker. It sorts before the object's key, so a tool that empties the bucket
 * deletes it first too.
 */
function markerKey(name: string): string {
  return `${name}.exists`;
}

function objectKey(name: string): string {
  return `${name}.json`;
}

function noteKeyPrefix(name: string): string {
  return `${name}.note-`;
}

function noteKey(name: string, member: bigint): string {
  return `${noteKeyPrefix(name)}${hexId(member)}.json`;
}

function unquoted(etag: string): string {
  return etag.replace(/^"(.*)"$/, "$1");
}

function encodeContent(content: Omit<Content, "format">): string {
  return JSON.stringify({ format: WITNESS_FORMAT, ...content });
}

function parseContent(text = ""): Content | undefined {
  try {
    return OBJECT_SCHEMA.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}
