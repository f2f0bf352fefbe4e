/* eslint-disable quorate/no-blocking-calls -- read at the start, and written before a corrupt member does anything else */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as z from "zod";
import { parseStoredJson, writeJsonFile } from "@quorate/storage";

/**
 * Which part of a member's data is corrupt. A corrupt "state" can be fetched again from other members. A
 * corrupt "log" can't, because the log holds what this member has acknowledged.
 */
export type CorruptPart = "state" | "log";

/**
 * Records why a member is fenced (must neither vote nor serve) because its data are corrupt. The marker is
 * stored as a file beside the data, and only an operator's command removes the file.
 */
export interface FenceMarker {
  readonly part: CorruptPart;
  /** A human-readable description of the corruption. */
  readonly why: string;
  /** When the member was fenced, in ISO 8601. */
  readonly at: string;
  readonly memberName: string;
  /** The member's id, in hexadecimal. */
  readonly memberId: string;
  /**
   * True if the member was the only voter and its log no longer has all entries. Then no other member has the
   * lost data.
   */
  readonly isOnlyCopy: boolean;
}

const FENCE_FILE_FORMAT = {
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
 * Reads the marker file that records a member's corruption. Returns `undefined` if the member in `dataDir` is
 * not fenced (has no such marker).
 */
export function readFence(dataDir: string): FenceMarker | undefined {
  const path = join(dataDir, FENCE_FILE);
  if (!existsSync(path)) return undefined;
  return parseFenceMarker(readFileSync(path, "utf8"));
}

/**
 * Durably writes the marker file that keeps the corrupt member in `dataDir` from voting and serving. An
 * existing marker is kept, because the first corruption matters most.
 */
export function writeFence(dataDir: string, marker: FenceMarker): void {
  const path = join(dataDir, FENCE_FILE);
  if (existsSync(path)) return;
  writeJsonFile(path, FENCE_FILE_FORMAT, marker);
}

/** Returns a message for the operator that says why the member is fenced, and how to repair the member. */
export function explainFence(dataDir: string, marker: FenceMarker): string {
  const { memberName, memberId, at, why, part, isOnlyCopy } = marker;
  return `${memberName} is fenced since ${at}: ${why}. Its data are kept as they are. ${remedyText()}`;

  function remedyText(): string {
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

/**
 * Parses the marker file of a fenced (corrupt) member. An unreadable marker is treated as reporting a corrupt
 * log, which is worse than a corrupt state.
 */
export function parseFenceMarker(text: string): FenceMarker {
  try {
    return parseStoredJson(text, FENCE_FILE_FORMAT, FENCE_FILE);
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
