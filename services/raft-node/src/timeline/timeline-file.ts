import { join } from "node:path";
import { type Clock, type Timer } from "@quorate/base";
import { replaceFileAsync } from "@quorate/files";
import type { EventRecord, RevisionSpan } from "@quorate/inspection";
import { ID, jsonWithIds, tryReadJsonFile } from "@quorate/storage";
import * as z from "zod";
import { spansUpTo } from "./revision-spans";
import type { TimelineContents } from "./timeline-store";

const TIMELINE_FILE_NAME = "timeline.json";
export const TIMELINE_FORMAT = 1;
/**
 * How long a change of the timeline waits before it is saved to the file. A new event is saved `soon`. The
 * write times of revisions and the counts of repeated events change all the time, so they are saved `later`.
 */
const SAVE_DELAY_MS = { soon: 100, later: 3000 };

const TIMELINE_FILE_SCHEMA = {
  format: TIMELINE_FORMAT,
  // `TimelineStore` validates each event and span, and skips only the malformed ones.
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
  const storedTimeline = tryReadJsonFile(join(owner.dataDir, TIMELINE_FILE_NAME), TIMELINE_FILE_SCHEMA);
  // A restore gives the data directory a new id. The revision numbers in the file then refer to other
  // changes, so the whole timeline is discarded. `--force-new-cluster` gives the cluster a new id. Then only
  // the spans beyond the current revision are discarded.
  if (storedTimeline?.directoryId !== owner.directoryId) return {};
  const { events, spans, clusterId } = storedTimeline;
  return { events, spans: clusterId === owner.clusterId ? spans : spansUpTo(spans, revision) };
}

/**
 * Persists the timeline of cluster events across restarts. The file is optional: without it, a member gets
 * the timeline from the other members.
 */
export class TimelineFile implements AsyncDisposable {
  readonly #path: string;
  #scheduledSave:
    { readonly at: number; readonly timer: Timer; readonly contents: () => TimelineContents } | undefined;
  #saveInProgress = Promise.resolve();
  #isClosed = false;

  constructor(
    private readonly options: TimelineOwner,
    private readonly clock: Clock,
  ) {
    this.#path = join(options.dataDir, TIMELINE_FILE_NAME);
  }

  read(revision: number): TimelineContents {
    return readTimeline(this.options, revision);
  }

  scheduleSave(contents: () => TimelineContents, isUrgent: boolean): void {
    const waitMs = isUrgent ? SAVE_DELAY_MS.soon : SAVE_DELAY_MS.later;
    const saveAt = this.clock.now() + waitMs;
    if (this.#isClosed || (this.#scheduledSave !== undefined && this.#scheduledSave.at <= saveAt)) return;
    this.#scheduledSave?.timer.cancel();
    this.#scheduledSave = {
      at: saveAt,
      contents,
      timer: this.clock.setTimer(waitMs, () => this.#runScheduledSave()),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    this.#runScheduledSave();
    await this.#saveInProgress;
  }

  #runScheduledSave(): void {
    const scheduledSave = this.#scheduledSave;
    if (scheduledSave === undefined) return;
    scheduledSave.timer.cancel();
    this.#scheduledSave = undefined;
    this.#saveInProgress = this.#saveInProgress.then(() => this.#save(scheduledSave.contents()));
  }

  async #save({ events, spans }: TimelineContents): Promise<void> {
    const { directoryId, clusterId } = this.options;
    try {
      await replaceFileAsync(
        this.#path,
        jsonWithIds({ format: TIMELINE_FORMAT, directoryId, clusterId, events, spans }),
      );
    } catch {
      // The disk is full, or the directory is gone. The next change of the timeline retries the save.
    }
  }
}
