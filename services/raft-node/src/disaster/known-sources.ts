/**
 * What a member remembers for `quorate recover`: where its backups are, and which files open them and the
 * witness.
 *
 * On the day of a disaster the backup agent may be down, on another machine, or unknown to the operator. But
 * it reports to every member each second, so each member keeps those reports on its disk. They hold paths,
 * and never a secret.
 *
 * The file also names some backups of each target, so that an agent can tell a target that has lost them from
 * a new one.
 */
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import {
  KNOWN_TARGET,
  parseBackupMemoryQuery,
  S3_FILES,
  type KnownTarget,
  type S3Files,
} from "@quorate/backup";
import type { Clock } from "@quorate/base";
import { replaceFileAsync } from "@quorate/files";
import { SOURCES_FILE } from "@quorate/member-directory";
import { parseStoredJson, readJsonFile, formatStoredJson } from "@quorate/storage";
import * as z from "zod";

export const SOURCES_FORMAT = 1;
/**
 * The most backup targets that the file keeps. It needs a limit because an agent without a confirmed backup
 * replaces no earlier report.
 */
const TARGETS_MAX = 8;
/**
 * The most entries in `seen`. Each agent and each `backup now --target` adds one, and the least recently
 * reported are dropped.
 */
const SEEN_TARGETS_MAX = 24;
/**
 * The shortest time between saves if only the revision has changed, which it does each second. A new target
 * is saved at once.
 */
const SAVE_REVISION_MS = 5000;
const TEXT = z.string().max(4096);

const KNOWN_BACKUPS = z.object({
  /** The agent's name. Agents on different machines may each have a directory of the same path. */
  agent: TEXT,
  target: TEXT,
  /** The cluster name under which the backups are stored. */
  cluster: TEXT,
  encryptionKeyFile: TEXT.optional(),
  s3Files: S3_FILES.optional(),
  /** The last revision that is known to be backed up there. */
  revision: z.int().optional(),
  /** The id of the history of that backup. Another history in the target may have higher revisions. */
  history: TEXT.optional(),
});
const SOURCES_JSON = {
  format: SOURCES_FORMAT,
  schema: z.object({
    backups: z.array(KNOWN_BACKUPS).readonly(),
    /** The targets in which a process has seen backups, the newest first. */
    seen: z
      .array(KNOWN_TARGET.extend({ cluster: TEXT }))
      .readonly()
      .optional(),
    witnessFiles: S3_FILES.optional(),
  }),
};

/** The part of an agent's status that matters here. */
const AGENT_REPORT = {
  format: 1,
  schema: KNOWN_BACKUPS.pick({ encryptionKeyFile: true, s3Files: true }).extend({
    active: z.object({ name: TEXT }),
    targetAddress: TEXT,
    lagMs: z.number().optional(),
    unconfirmed: z.string().optional(),
    last: z.object({ revision: z.int() }).optional(),
    histories: z.object({ own: TEXT }).optional(),
  }),
};

export type KnownBackups = Readonly<z.infer<typeof KNOWN_BACKUPS>>;
export type KnownSources = Readonly<z.infer<typeof SOURCES_JSON.schema>>;
type AgentReport = z.infer<typeof AGENT_REPORT.schema>;

/** @throws The file is unreadable, corrupt, or of a newer build. */
export function readSources(directory: string): KnownSources {
  // eslint-disable-next-line quorate/no-blocking-calls -- at the start, or in a command
  return readJsonFile(join(directory, SOURCES_FILE), SOURCES_JSON) ?? { backups: [] };
}

/**
 * Returns the known backups after a report, the newest first. Others are forgotten only once this agent has
 * evidence of a backup that reaches as far. An agent that starts beside a stale survivor has none, and must
 * not hide the backups with the missing writes.
 */
export function withReport(
  known: readonly KnownBackups[],
  cluster: string,
  report: AgentReport,
): KnownBackups[] {
  const { active, targetAddress: target, encryptionKeyFile, s3Files, last, lagMs, unconfirmed } = report;
  const isConfirmed = last !== undefined && lagMs !== undefined && unconfirmed === undefined;
  const previous = known.find((backups) => backups.agent === active.name && backups.target === target);
  const revision = isConfirmed ? last.revision : Math.max(previous?.revision ?? 0, last?.revision ?? 0);
  const history = revision === last?.revision ? report.histories?.own : previous?.history;
  const others = known.filter(
    (backups) => backups !== previous && !(isConfirmed && (backups.revision ?? 0) <= revision),
  );
  const latest = {
    agent: active.name,
    target,
    cluster,
    ...(revision > 0 && { revision }),
    ...(history && { history }),
    ...(encryptionKeyFile && { encryptionKeyFile }),
    ...(s3Files && { s3Files }),
  };
  return [latest, ...others].slice(0, TARGETS_MAX);
}

/** Keeps the file of a running member up to date. */
export class SourcesFile implements AsyncDisposable {
  #sources: KnownSources;
  #saved: KnownSources;
  #savedAt = -Infinity;
  #saving: Promise<void> | undefined;

  /** @param witnessFiles The credential files with which this process opens a witness. */
  constructor(
    private readonly options: { readonly directory: string; readonly cluster: string },
    witnessFiles: S3Files | undefined,
    private readonly clock: Clock,
  ) {
    try {
      this.#saved = readSources(options.directory);
    } catch {
      this.#saved = { backups: [] }; // the next report replaces the file
    }
    // If the data were copied to form a cluster of another name, the old cluster's backups don't belong to
    // it.
    const isOwn = ({ cluster }: Pick<KnownBackups, "cluster">): boolean => cluster === options.cluster;
    const backups = this.#saved.backups.filter(isOwn);
    const seen = this.#saved.seen?.filter(isOwn);
    this.#sources = { backups, ...(seen && { seen }), ...(witnessFiles && { witnessFiles }) };
    this.#saveIfDue();
  }

  /**
   * Records a report of the active backup agent.
   *
   * @param json The agent's status.
   */
  recordAgentReport(json: string): void {
    try {
      const backups = withReport(
        this.#sources.backups,
        this.options.cluster,
        parseStoredJson(json, AGENT_REPORT, "the report"),
      );
      this.#sources = { ...this.#sources, backups };
    } catch {
      return; // a malformed report changes nothing
    }
    this.#saveIfDue();
  }

  /**
   * Records the target that the query names, if any, and returns all targets that have had backups.
   *
   * @param query A `BackupMemoryQuery` in JSON.
   */
  recordAndListTargets(query: string): KnownTarget[] {
    const { remember } = parseBackupMemoryQuery(query);
    if (remember !== undefined) {
      const others = (this.#sources.seen ?? []).filter(
        ({ target, agent, host }) =>
          target !== remember.target || agent !== remember.agent || host !== remember.host,
      );
      const seen = [{ ...remember, cluster: this.options.cluster }, ...others].slice(0, SEEN_TARGETS_MAX);
      this.#sources = { ...this.#sources, seen };
      this.#saveIfDue();
    }
    const { backups, seen = [] } = this.#sources;
    const reported = backups.filter(
      ({ agent, target, revision }) =>
        revision !== undefined && !seen.some((entry) => entry.agent === agent && entry.target === target),
    );
    return [...seen, ...reported.map(({ agent, target }) => ({ agent, target, fulls: [] }))];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    while (this.#saving !== undefined) await this.#saving;
    this.#savedAt = -Infinity;
    this.#saveIfDue();
    await Promise.resolve(this.#saving);
  }

  #saveIfDue(): void {
    const sources = this.#sources;
    const now = this.clock.now();
    const comparedPart =
      now - this.#savedAt < SAVE_REVISION_MS ? withoutRevisions : (all: KnownSources): unknown => all;
    if (this.#saving !== undefined || isDeepStrictEqual(comparedPart(sources), comparedPart(this.#saved)))
      return;
    this.#savedAt = now;
    this.#saving = replaceFileAsync(
      join(this.options.directory, SOURCES_FILE),
      formatStoredJson(SOURCES_JSON, sources),
    ).then(
      () => {
        this.#saved = sources;
        this.#saving = undefined;
        this.#saveIfDue(); // a command reports its target only once
      },
      () => (this.#saving = undefined), // the disk is full, and the next report tries again
    );
  }
}

function withoutRevisions(sources: KnownSources): unknown {
  return {
    ...sources,
    backups: sources.backups.map((backups) => ({ ...backups, revision: backups.revision !== undefined })),
  };
}
