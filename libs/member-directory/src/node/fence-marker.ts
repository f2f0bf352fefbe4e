/* eslint-disable quorate/no-blocking-calls -- read at the start, and written before a corrupt member does anything else */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as z from "zod";
import { parseStoredJson, writeJsonFile } from "@quorate/storage";

/**
 * The part of a member that is corrupt. "state" can be fetched from other members. "log" can't: it holds what
 * this member has acknowledged.
 */
export type CorruptPart = "state" | "log";

/**
 * Says why a member must not run with its data. It is stored as a marker file beside the data, which only an
 * operator's command removes.
 */
export interface FenceMarker {
  readonly part: CorruptPart;
  /** The corruption, as a text for people. */
  readonly why: string;
  /** When the member was fenced, in ISO 8601. */
  readonly at: string;
  readonly memberName: string;
  /** In hexadecimal. */
  readonly memberId: string;
  /**
   * True if the member was the only voter and its log no longer has all entries. Then no other member has the
   * lost data.
   */
  readonly isOnlyCopy: boolean;
}

const FENCE_JSON = {
  format: 1,
  schema: z.object({
    part: z.enum(["state", "log"]),
    why: z.string(),
    at: z.string(),
    memberName: z.string(),
    memberId: z.string(),
    isOnlyCopy: z.boolean(),
  }),
};
export const FENCE_FILE = "fenced.json";

/**
 * Reads the fence marker, or returns `undefined` if the member in `dataDir` is not fenced.
 *
 * @returns `undefined` if the member in `dataDir` is not fenced.
 */
export function readFence(dataDir: string): FenceMarker | undefined {
  const path = join(dataDir, FENCE_FILE);
  if (!existsSync(path)) return undefined;
  return parseFenceMarker(readFileSync(path, "utf8"));
}

/**
 * Fences the member in `dataDir`, durably. An existing marker is kept, because the first corruption matters
 * most.
 */
export function writeFence(dataDir: string, marker: FenceMarker): void {
  const path = join(dataDir, FENCE_FILE);
  if (existsSync(path)) return;
  writeJsonFile(path, FENCE_JSON, marker);
}

/** A text for the operator: what happened and what to do. */
export function explainFence(dataDir: string, marker: FenceMarker): string {
  const { memberName, memberId, at, why, part, isOnlyCopy } = marker;
  return `${memberName} is fenced since ${at}: ${why}. Its data are kept as they are. ${remedy()}`;

  function remedy(): string {
    if (isOnlyCopy) {
      return (
        "It was the only voting member, and nobody else has them: copy the directory away, check the disk, and restore a " +
        "backup into a new cluster."
      );
    }
    if (part === "log") {
      return (
        "Its log is what it has acknowledged, so it must not come back under its id. If the cluster serves without it, remove it " +
        `(quorate member remove ${memberId}) and add a new member with another directory ` +
        `(quorate member add ${memberName} --learner --peer-urls URL); --auto-heal does that by itself. If not, keep this directory: it may hold the only copy of the newest writes.`
      );
    }
    return (
      "Its log is sound. Check the disk, then let it fetch the state from the other members, by --auto-heal or by: " +
      `quorate member recover --data-dir ${dataDir}`
    );
  }
}

/** Parses a fence marker. An unreadable one counts as a corrupt log, which is the worse of the two cases. */
export function parseFenceMarker(text: string): FenceMarker {
  try {
    return parseStoredJson(text, FENCE_JSON, FENCE_FILE);
  } catch {
    return {
      part: "log",
      why: `${FENCE_FILE} cannot be read by this version`,
      at: "an unknown time",
      memberName: "this member",
      memberId: "ID",
      isOnlyCopy: false,
    };
  }
}
