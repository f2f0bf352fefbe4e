/**
 * Keeps the objects of a witness in a bucket. An object is a small JSON text, and a claim replaces it on the condition that its ETag is
 * unchanged.
 *
 * That would be enough with Amazon's S3. But many releases of MinIO ignore the condition if the key is missing, so a late claim could bring a
 * deleted object back for the wrong half. So each object has a *marker* beside it, which is written first and deleted first, and which no
 * claim writes. A claim counts only if the marker still exists afterwards.
 */
import {
  DeleteObjectCommand,
  GetObjectCommand,
  PutObjectCommand,
  type GetObjectCommandOutput,
} from "@aws-sdk/client-s3";
import { loadS3Bucket, type S3Bucket, type S3Failure } from "@quorate/backup";
import { hexId, parseHexId } from "@quorate/base";
import * as z from "zod";
import { WITNESS_FORMAT, type WitnessStore } from "./witness-store";

/** The name is part of the content, so no two objects have the same ETag, and a copy of another object is not taken for this one. */
const CONTENT = z.object({
  format: z.literal(WITNESS_FORMAT),
  name: z.string(),
  half: z.array(z.string().regex(/^[0-9a-f]{1,16}$/)).optional(),
});
const CONTENT_BYTES_MAX = 4096;

type Content = z.infer<typeof CONTENT>;
type Condition = { readonly IfMatch: string } | { readonly IfNoneMatch: "*" };

/** Writes wait for a claim, so pauses are short. */
const LIMITS = { idleMs: 10_000, firstPauseMs: 20 };
/** The second attempt is for a connection that the server has closed while it was idle. Raft repeats what fails again. */
const ATTEMPTS = 2;
/** The answers to a condition that doesn't hold: the object is missing, another write is under way, or the object has changed. */
const CONDITION_FAILED: readonly unknown[] = [404, 409, 412];

/** @throws The bucket can't be used now. */
export async function openS3Store(address: URL, warn?: (text: string) => void): Promise<WitnessStore> {
  const { S3Bucket, bodyOf } = await loadS3Bucket();
  const bucket = await (await S3Bucket.locate(address, LIMITS, warn)).open();
  const put = async (
    key: string,
    content: Omit<Content, "format">,
    condition: Condition,
    signal: AbortSignal,
  ): Promise<boolean> => {
    const body = bodyOf(Buffer.from(JSON.stringify({ format: WITNESS_FORMAT, ...content })));
    try {
      await bucket.send(
        new PutObjectCommand({ ...bucket.object(key), ...body, ...condition }),
        ATTEMPTS,
        signal,
      );
      return true;
    } catch (error) {
      const { name, $response } = (error as Error).cause as S3Failure;
      if (CONDITION_FAILED.includes($response?.statusCode) && name !== "NoSuchBucket") return false;
      throw error;
    }
  };
  const isMarked = async (name: string, signal: AbortSignal): Promise<boolean> =>
    (await get(bucket, markerOf(name), signal))?.content?.name === name;
  return {
    create: async (name, signal) => {
      await put(markerOf(name), { name }, { IfNoneMatch: "*" }, signal);
      return await put(keyOf(name), { name }, { IfNoneMatch: "*" }, signal);
    },
    read: async (name, signal) => {
      const [found, wasMarked] = await Promise.all([
        get(bucket, keyOf(name), signal),
        isMarked(name, signal),
      ]);
      const { content, ETag, LastModified } = found ?? {};
      if (content?.name !== name || !wasMarked) return { kind: "missing" };
      // A write with an empty condition would be unconditional.
      if (!ETag) throw new Error(`${bucket.place} sends no ETag`);
      if (content.half === undefined) return { kind: "open", version: ETag };
      // The first look at the marker may have come before the claim.
      if (!(await isMarked(name, signal))) return { kind: "missing" };
      return { kind: "claimed", half: content.half.map(parseHexId), claimedAt: LastModified?.getTime() };
    },
    swap: async (name, version, half, signal) =>
      (await put(keyOf(name), { name, half: half.map(hexId) }, { IfMatch: version }, signal)) &&
      (await isMarked(name, signal)),
    delete: async (name, signal) => {
      for (const key of [markerOf(name), keyOf(name)])
        await bucket.send(new DeleteObjectCommand(bucket.object(key)), ATTEMPTS, signal);
    },
    [Symbol.asyncDispose]: () => bucket[Symbol.asyncDispose](),
  };
}

/** It sorts before the object's key, so a tool that empties the bucket deletes it first, too. */
function markerOf(name: string): string {
  return `${name}.exists`;
}

function keyOf(name: string): string {
  return `${name}.json`;
}

/** @returns `undefined` if the key is missing. `content` is missing if it isn't that of an object. */
async function get(
  bucket: S3Bucket,
  key: string,
  signal: AbortSignal,
): Promise<(GetObjectCommandOutput & { readonly content: Content | undefined }) | undefined> {
  const found = await bucket
    .send(new GetObjectCommand(bucket.object(key)), ATTEMPTS, signal)
    .catch(async (error: unknown) => {
      if (await bucket.meansMissing(error, key, ATTEMPTS)) return undefined;
      throw error;
    });
  return found && { ...found, content: await contentOf(found.Body as AsyncIterable<Buffer>) };
}

async function contentOf(body: AsyncIterable<Buffer>): Promise<Content | undefined> {
  let text = "";
  for await (const piece of body) if ((text += piece.toString()).length > CONTENT_BYTES_MAX) return undefined;
  try {
    return CONTENT.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}
