/**
 * Keeps the objects of a witness in a bucket. An object is a small JSON text. A claim replaces the text, on
 * the condition that the object's ETag is unchanged.
 *
 * That would be enough with Amazon's S3. But many releases of MinIO ignore the condition if the key is
 * missing. A late claim could then recreate a deleted object, for the wrong half of the voters. So each
 * object has a second S3 key beside it, the *marker*. The marker is written before the object, and deleted
 * before the object. A claim never writes the marker, and counts only if the marker still exists afterwards.
 * The voters' progress notes are further S3 keys, and are checked against the marker in the same way.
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
 * The schema of a witness object in S3. The object's name is part of the content, so no two objects have the
 * same ETag, and a copy of another object can't be mistaken for this object.
 */
const OBJECT_SCHEMA = z.object({
  format: z.literal(WITNESS_FORMAT),
  name: z.string(),
  /**
   * The hexadecimal ids of the voters that have claimed the object. Missing while the object is unclaimed.
   */
  half: z.array(z.string().regex(/^[0-9a-f]{1,16}$/)).optional(),
});

type WitnessObjectContent = z.infer<typeof OBJECT_SCHEMA>;
type WritePrecondition = { readonly IfMatch?: string; readonly IfNoneMatch?: "*" };

/**
 * The idle timeout and the first retry delay of S3 requests. The delay is short, because the cluster's writes
 * are stalled until the witness is claimed.
 */
const S3_REQUEST_TIMING = { idleMs: 10_000, firstPauseMs: 20 };
/**
 * The number of attempts for each S3 request. The second attempt covers an idle connection that the server
 * has closed. If that attempt fails too, the Raft layer repeats the request.
 */
const REQUEST_ATTEMPTS = 2;
/**
 * The HTTP status codes of a failed conditional write: the object is missing (404), another write is in
 * progress (409), or the object has changed (412).
 */
const CONDITION_FAILED_STATUSES: readonly unknown[] = [404, 409, 412];

/**
 * The retry delay after a throttled request. Cloudflare R2 accepts one write per second to each key, and
 * rejects further writes with 429. Amazon S3 throttles with the error "SlowDown".
 */
const THROTTLE_DELAY_MS = 1000;

/** @throws The bucket can't be used now. */
export async function openS3Store(address: URL, warn?: (text: string) => void): Promise<WitnessStore> {
  const { S3Bucket, bodyWithMd5 } = await loadS3Bucket();
  return new S3Store(await (await S3Bucket.locate(address, S3_REQUEST_TIMING, warn)).open(), bodyWithMd5);
}

class S3Store implements WitnessStore {
  /**
   * True if the server needs unquoted ETags in If-Match. Ceph and some other servers return an ETag in
   * quotes, but never match it in that form.
   */
  #needsUnquotedEtag = false;
  /** The names of the witness objects for which a compare-and-swap is in progress. */
  readonly #objectsBeingSwapped = new Set<string>();

  constructor(
    private readonly bucket: S3Bucket,
    private readonly bodyOf: (content: Buffer) => { Body: Buffer; ContentMD5: string },
  ) {}

  async create(name: string, signal: AbortSignal): Promise<boolean> {
    const putIfAbsent = (key: string): Promise<unknown> =>
      retryWhileThrottled(
        () => this.#put(key, encodeContent({ name }), { IfNoneMatch: "*" }, signal),
        signal,
      );
    await putIfAbsent(markerKey(name));
    return (await putIfAbsent(objectKey(name))) === "written";
  }

  async read(name: string, signal: AbortSignal): Promise<StoredObject> {
    const [object, hadMarker] = await Promise.all([
      this.#get(objectKey(name), signal),
      this.#hasMarker(name, signal),
    ]);
    const { text, ETag, LastModified } = object ?? {};
    const content = parseContent(text);
    if (content?.name !== name || !hadMarker) return { kind: "missing" };
    // An ETag is required, because a write with an empty If-Match would be unconditional.
    if (!ETag || unquoted(ETag) === "") throw new Error(`${this.bucket.location} sends no ETag`);
    if (content.half === undefined) return { kind: "open", version: ETag };
    // The object's marker key is checked again, because the first check may have run before the claim was
    // written. A claim counts only if the marker exists afterwards.
    if (!(await this.#hasMarker(name, signal))) return { kind: "missing" };
    return { kind: "claimed", half: content.half.map(parseHexId), claimedAt: LastModified?.getTime() };
  }

  async swap(
    name: string,
    version: string,
    claimingVoterIds: readonly bigint[],
    signal: AbortSignal,
  ): Promise<boolean> {
    const isFirstConcurrentSwap = !this.#objectsBeingSwapped.has(name);
    const isUnchanged = async (): Promise<boolean> =>
      (await this.#get(objectKey(name), signal))?.ETag === version;
    const putIfMatch = (IfMatch: string): Promise<unknown> => {
      let attempts = 0;
      // If the server throttles concurrent swaps, each retry takes a second. So a swap stops retrying once
      // the object has changed. The first of the concurrent swaps is an exception: it keeps retrying until
      // the server accepts or rejects it. The self-test of the store (`testStore`) needs this, to detect a
      // server that both throttles writes and ignores If-Match.
      const attemptWrite = async (): Promise<unknown> => {
        attempts += 1;
        const shouldTry = isFirstConcurrentSwap || attempts === 1 || (await isUnchanged());
        if (!shouldTry) return false;
        return this.#put(
          objectKey(name),
          encodeContent({ name, half: claimingVoterIds.map(hexId) }),
          { IfMatch },
          signal,
        );
      };
      return retryWhileThrottled(attemptWrite, signal);
    };
    this.#objectsBeingSwapped.add(name);
    try {
      const etag = this.#needsUnquotedEtag ? unquoted(version) : version;
      let outcome = await putIfMatch(etag);
      // Some servers might ignore an If-Match with an unquoted ETag. So the unquoted form is tried only after
      // the server has wrongly rejected the quoted form.
      if (outcome === 412 && etag !== unquoted(version) && (await isUnchanged())) {
        outcome = await putIfMatch(unquoted(version));
        this.#needsUnquotedEtag ||= outcome === "written";
      }
      return outcome === "written" && (await this.#hasMarker(name, signal));
    } finally {
      if (isFirstConcurrentSwap) this.#objectsBeingSwapped.delete(name);
    }
  }

  async delete(name: string, signal: AbortSignal): Promise<void> {
    for (const key of [markerKey(name), objectKey(name)]) await this.#delete(key, signal);
    const { Bucket, Key: Prefix } = this.bucket.objectParams(noteKeyPrefix(name));
    const listCommand = new ListObjectsV2Command({ Bucket, Prefix });
    const { Contents = [] } = await retryWhileThrottled(
      () => this.bucket.send(listCommand, REQUEST_ATTEMPTS, signal),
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

  /**
   * Writes a key, subject to `condition`.
   *
   * @returns "written", or the HTTP status code if the condition has failed.
   */
  async #put(
    key: string,
    text: string,
    condition: WritePrecondition,
    signal: AbortSignal,
  ): Promise<"written" | number> {
    const { bucket } = this;
    const putParameters = { ...bucket.objectParams(key), ...this.bodyOf(Buffer.from(text)), ...condition };
    try {
      await bucket.send(new PutObjectCommand(putParameters), REQUEST_ATTEMPTS, signal);
      return "written";
    } catch (error) {
      const { name, $response } = (error as Error).cause as S3Failure;
      if (CONDITION_FAILED_STATUSES.includes($response?.statusCode) && name !== "NoSuchBucket")
        return $response!.statusCode;
      throw error;
    }
  }

  /**
   * Reads a key.
   *
   * @returns `undefined` if the key is missing. The result lacks `text` if the content is too long to have
   *   been written by a voter.
   */
  async #get(
    key: string,
    signal: AbortSignal,
  ): Promise<(GetObjectCommandOutput & { readonly text?: string }) | undefined> {
    const { bucket } = this;
    const response = await retryWhileThrottled(
      () => bucket.send(new GetObjectCommand(bucket.objectParams(key)), REQUEST_ATTEMPTS, signal),
      signal,
    ).catch(async (error: unknown) => {
      if (await bucket.isMissingObjectError(error, key, REQUEST_ATTEMPTS)) return undefined;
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
      () => bucket.send(new DeleteObjectCommand(bucket.objectParams(key)), REQUEST_ATTEMPTS, signal),
      signal,
    );
  }

  async #hasMarker(name: string, signal: AbortSignal): Promise<boolean> {
    return parseContent((await this.#get(markerKey(name), signal))?.text)?.name === name;
  }
}

/** Retries a request as long as the server throttles it, or until `signal` aborts. */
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
 * Returns the S3 key of the marker that proves a witness object has not been deleted. The marker's key sorts
 * before the object's key, so even a tool that empties the bucket deletes the marker first.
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

function encodeContent(content: Omit<WitnessObjectContent, "format">): string {
  return JSON.stringify({ format: WITNESS_FORMAT, ...content });
}

function parseContent(text = ""): WitnessObjectContent | undefined {
  try {
    return OBJECT_SCHEMA.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}
