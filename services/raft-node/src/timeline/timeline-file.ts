import { join } from "node:path";
import { type Clock, type Timer } from "@quorate/base";
import { replaceFileAsync } from "@quorate/files";
import type { EventRecord, RevisionSpan } from "@quorate/inspection";
import { ID, jsonWithIds, tryReadJsonFile } from "@quorate/storage";
import * as z from "zod";
import { spansUpTo } from "./revision-spans";
import type { TimelineContents } from "./timeline-store";

const FILE = "timeline.json";
export const TIMELINE_FORMAT = 1;
/**
 * The delays before a save. A new event is saved soon. The times of revisions and the counts of repeated
 * events change all the time, so they wait longer.
 */
const SAVE_MS = { soon: 100, later: 3000 };

const TIMELINE_JSON = {
  format: TIMELINE_FORMAT,
  // The store checks each event and span, and skips only the malformed ones.
  schema: z.object({
    directoryId: z.string(),
    clusterId: ID,
    events: z.array(z.custom<EventRecord>()).default([]),
    spans: z.array(z.custom<RevisionSpan>(Array.isArray)).default([]),
  }),
};

/** The member to which a timeline belongs. */
interface TimelineOwner {
  readonly dataDir: string;
  readonly directoryId: string;
  readonly clusterId: bigint;
}

/**
 * Reads the timeline file of a member.
 *
 * @param revision The revision of the member's state.
 */
export function readTimeline(owner: TimelineOwner, revision: number): TimelineContents {
  // eslint-disable-next-line quorate/no-blocking-calls -- at the start
  const stored = tryReadJsonFile(join(owner.dataDir, FILE), TIMELINE_JSON);
  // After a restore the same revisions stand for other changes. After --force-new-cluster the later ones do.
  if (stored?.directoryId !== owner.directoryId) return {};
  const { events, spans, clusterId } = stored;
  return { events, spans: clusterId === owner.clusterId ? spans : spansUpTo(spans, revision) };
}

/**
 * Keeps the timeline over a restart. A member starts without the file too, and gets the timeline from the
 * others.
 */
export class TimelineFile implements AsyncDisposable {
  readonly #path: string;
  #due: { readonly at: number; readonly timer: Timer; readonly contents: () => TimelineContents } | undefined;
  #saving = Promise.resolve();
  #isClosed = false;

  constructor(
    private readonly options: TimelineOwner,
    private readonly clock: Clock,
  ) {
    this.#path = join(options.dataDir, FILE);
  }

  read(revision: number): TimelineContents {
    return readTimeline(this.options, revision);
  }

  scheduleSave(contents: () => TimelineContents, isUrgent: boolean): void {
    const waitMs = isUrgent ? SAVE_MS.soon : SAVE_MS.later;
    const at = this.clock.now() + waitMs;
    if (this.#isClosed || (this.#due !== undefined && this.#due.at <= at)) return;
    this.#due?.timer.cancel();
    this.#due = { at, contents, timer: this.clock.setTimer(waitMs, () => this.#saveDue()) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    this.#saveDue();
    await this.#saving;
  }

  #saveDue(): void {
    const due = this.#due;
    if (due === undefined) return;
    due.timer.cancel();
    this.#due = undefined;
    this.#saving = this.#saving.then(() => this.#save(due.contents()));
  }

  async #save({ events, spans }: TimelineContents): Promise<void> {
    const { directoryId, clusterId } = this.options;
    try {
      await replaceFileAsync(
        this.#path,
        jsonWithIds({ format: TIMELINE_FORMAT, directoryId, clusterId, events, spans }),
      );
    } catch {
      // The disk is full, or the directory is gone. The next change tries again.
    }
  }
}
